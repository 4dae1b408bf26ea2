// Package cutover tests promote, failover and failback through the REST API of the real programs. The clusters are
// in-memory ones, so a test can lose a whole site without starting a broker. The scenarios in siteloss_test.go also run
// on real brokers, which they kill: one scenario in `make test-integration`, and all of them in `make test-long`.
package cutover
