// Package operations tests what operators do with a running mirror: they start and reload it, change its routes and topics,
// and repair it after the loss of its state. It also tests what a forged state can do, and the time limits in an outage.
//
// Each test uses the CLI against processes of `causeway run` and embedded clusters, which package testbed runs on the
// simulated clock. The tests assert on exit codes, condition codes and records. The golden files of internal/cli have the
// wording.
package operations
