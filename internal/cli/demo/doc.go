// Package demo runs two Kafka clusters, a mirror and a few applications in one process, and leads a visitor through a
// failover and the return.
//
// The mirror is the unchanged product. The demo adds the page /demo/, which shows a panel beside the web UI. The
// visitor stops and starts the source in the panel, and runs the cutovers in the web UI. The demo learns of them through
// the REST API, and then restarts its applications on the other cluster, as an operator would.
//
// The applications' own clients count the records (see ledger). No count comes from the mirror.
//
// Run owns all goroutines.
package demo
