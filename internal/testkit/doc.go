// Package testkit holds what the tests of every package share: the check for leaked goroutines, the marks that assign a
// test to a tier, certificates, and the programs under test.
//
// It starts no goroutines, is imported by tests only, and imports nothing of Causeway.
package testkit
