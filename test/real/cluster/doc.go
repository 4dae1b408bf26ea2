// Package cluster tests the guarantees of a cluster of controllers and workers. The tests run the real programs against
// a real ZooKeeper and real brokers, and kill, pause, terminate or disconnect them while records are being mirrored.
// The package contains only tests.
//
// Most tests end with a comparison by package kafkatest, which uses none of Causeway's own code. It checks that the
// target has every source record exactly once, in order and with identical bytes.
package cluster
