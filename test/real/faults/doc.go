// Package faults tests the mirror's guarantees under failure. The tests run `causeway run --state` processes against
// real brokers, and kill, pause or disconnect the processes and the brokers while records are being mirrored. The
// package contains only tests.
//
// Most tests end with a comparison by package kafkatest, which uses none of Causeway's own code. It checks that
// the target has every source record exactly once, in order and with identical bytes.
package faults
