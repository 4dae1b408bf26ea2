// Package kfaketest runs in-memory Kafka clusters (kfake) for the tests of single packages, on the loopback interface or
// on a simulated clock.
//
// Use Simulate if a test waits for a constant timer of the product, or if it must show that something happens before such
// a timer fires. The simulated clock does not depend on the speed of the machine, so the test may set limits on time.
//
// To test whole processes and commands, or network faults between them, use package simulation instead.
package kfaketest
