// Package cutover moves applications between the two clusters of a route: promote, failover, failback, undo and retire.
//
// A Manager belongs to one direction of a route (docs/adr/039-one-route-with-a-history.md). In this package, "source" and
// "target" always mean the clusters of that direction, also in a failback, which starts the opposite direction.
//
// Each cutover is a stored plan of idempotent steps, which the leading controller runs. Each topic has its own position in
// the plan, and the next leader repeats the step at that position. A step that changes which topics are promoted is
// retried until it is done. The other steps can time out or be canceled.
//
// The package guarantees the following (docs/adr/030-cutover.md):
//
//   - A promoted topic has a row in the checkpoint store, and the controller does not mirror a topic with such a row. Only an
//     undo, or a failback of the opposite direction, deletes the row.
//   - The workers are fenced before the cutover offsets are recorded (fence.go).
//   - The cutover offsets of a partition are a pair, up to which both logs have the same records (boundary.go). The opposite
//     direction starts there, with the reversed offset map. No mirrored record is copied back.
//   - Every other record that only one cluster has is in a known gap (watch.go, gaps.go).
//   - A rebuild deletes a record only if it has just found a copy on the target, or if the operator has discarded the record
//     (unique.go). The topic returns with its own settings (rebuild.go).
//   - The clients of gateways move with all topics, or not at all (switch.go).
//   - A number of missing records is exact, or it is -1. It is exact only if the source was read.
//
// The package sets no verdict. Manager.Facts reports the promoted partitions and the gaps to package status, and the
// readiness view shows that package's result. A cutover also reads both logs itself, because the status can be a few
// seconds old.
//
// The functions in findings.go, checks.go, outcomes.go and report.go do no I/O.
package cutover
