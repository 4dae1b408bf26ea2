// Package cutover moves applications between the two clusters of a route.
//
// A Manager belongs to one direction of a route (docs/adr/039-one-route-with-a-history.md). In this package, "source"
// and "target" always mean the clusters of that direction, also in a failback, which starts the opposite direction.
//
// # Where to read
//
// Each procedure has a file that begins with its steps, and with what happens if the leader dies at each of them:
//
//	promote.go    a planned cutover, also with --reverse
//	failover.go   a cutover without the source
//	switch.go     promote and failover for a route with gateways, whose clients keep running
//	failback.go   mirroring promoted topics back; failback_rebuild.go decides which of them are rebuilt
//	rebuild.go    copying mirrored topics again; rebuilder.go has the code that it shares with a failback
//	undo.go       the end of a promotion whose clients have stayed on the source
//	retire.go     giving up the old source, also as a standby
//
// procedure.go defines a step. Its functions are methods of a small type, whose fields are all that the step uses. steps.go
// builds these types. To add a step, write it in the procedure's file, and list it in every variant. A promote has four:
// with and without --reverse, in promote.go and in switch.go. In switch.go, wrap it in beforeSwitch if it precedes the
// commit of the switch.
//
// A step changes the state of a topic with a transition of package topicstate. admission.go and newtopics.go do that for
// new topics, and deletions.go for deleted ones. listing.go derives from the states which directions run.
//
// Package destination chooses the direction for a request. The request passes through selection.go, which selects the
// topics and recognizes a repeated request, and start.go, which runs the dry run. Package plan then stores the plan and
// retries its steps. A step reads with package observe, decides with package check, and reaches the opposite direction
// through the interface in direction.go.
//
// # Guarantees
//
// docs/adr/030-cutover.md gives the reasons.
//
//   - The controller does not mirror a promoted topic (package topicstate).
//   - The workers are fenced before the cutover offsets are recorded (package boundary).
//   - The cutover offsets of a partition are a pair, up to which both logs have the same records. The opposite direction
//     starts there, with the reversed offset map. No mirrored record is copied back.
//   - Every other record that only one cluster has is in a known gap (package gaps).
//   - A rebuild deletes a record only if it has just found a copy on the active cluster, if that cluster has compacted
//     the record, or if the operator has discarded it. The topic returns with its own settings.
//   - The clients of gateways move with all topics, or not at all.
//   - All reads of the source in a failover share one short timeout (source_budget.go).
//   - A number of missing records is exact, or it is -1. It is exact only if the source was read.
//
// The package sets no verdict. Manager.Facts reports the promoted partitions and the gaps to package status, and
// Manager.Comparison reports what the checks of a failover find (package standby). In turn, a promote and a failover report
// the other limits of the readiness (preflight.go). See docs/adr/046-one-set-of-rules.md.
package cutover
