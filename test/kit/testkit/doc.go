// Package testkit holds what the tests of every package share: the check for leaked goroutines, the functions that
// assign a test to a tier, polling, golden files, the logs of failed tests, certificates, and the programs under test.
//
// It starts no goroutines, is imported by tests only, and imports no other Causeway package.
package testkit
