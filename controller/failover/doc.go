// Package failover moves applications between the two clusters of a route: promote, failover and failback.
//
// Each cutover is a stored plan of idempotent steps, which the leading controller runs. The next leader repeats the
// current step and continues. The first steps of a plan do not change what is mirrored, so the plan can time out or be
// canceled there. The later steps are retried until they are done.
//
// The package guarantees the following (docs/adr/030-cutover.md):
//
//   - A promoted topic has a row in the checkpoint store. The controller does not mirror a topic with such a row. Only
//     a failback in the opposite direction deletes the row.
//   - The cutover offsets of a partition are a pair: every mirrored record is before both offsets.
//   - The reverse route starts at the cutover offsets, with the reversed offset map. No mirrored record is copied back.
//   - A consumer group that moves back is never placed after a stranded record that it has not read.
//   - A number of missing records is exact, or it is -1. It is exact only if the source was read.
//
// The package sets no verdict. Manager.Facts reports the promoted partitions to package status, and the readiness view
// shows that package's result. A cutover also reads both logs itself, because the status can be a few seconds old.
//
// The functions in checks.go and report.go do no I/O.
package failover
