// Package harness runs Causeway's programs for system tests, as an operator would: it starts, stops, kills and pauses
// processes (Process), runs commands (Command), calls the REST API (API), and produces records meanwhile (Feed). A
// Document runs the commands of a documentation page.
//
// The harness uses none of Causeway's own code, so that tests see only what a user sees. Package kafkatest provides the
// brokers. A wait ends after testkit.Timeout, unless a Command has its own Timeout. A failed test keeps the logs of its
// processes.
package harness
