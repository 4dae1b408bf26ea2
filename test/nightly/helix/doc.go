// Package helix tests that Causeway's Go implementation of Helix interoperates with Java Helix. It runs the Go
// controller, participant and admin client together with those of Helix 0.6.8 and 1.4.3 (see package javahelix), in one
// cluster on a real ZooKeeper. Helix 1.4.3 runs only with CAUSEWAY_LONG=1. The package contains only tests.
//
// The tests read znodes with a plain ZooKeeper client and their own record type, so they check the stored format
// independently of the code under test.
package helix
