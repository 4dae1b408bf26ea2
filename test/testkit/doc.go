// Package testkit holds what the tests of every package share: the check for leaked goroutines, the functions that
// assign a test to a tier, polling, golden files, the logs of failed tests, certificates, the programs under test, and
// the parser of the documents' code blocks.
//
// It starts no goroutines, is imported by tests only, and imports no other Causeway package.
package testkit
