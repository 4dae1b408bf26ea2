// Package standby runs the rules of a failover for the status (docs/adr/046-one-set-of-rules.md).
//
// A [Comparer] keeps the leader's latest observation of the mirrored topics. It has no rule of its own. It applies those
// of packages check and gateways whenever the status is read, so that only the checkpoints and the log offsets can be old.
//
// The package guarantees the following:
//   - The background observation queries no worker, and holds no lock that a failover without the source needs. It reads
//     records only to confirm that the target has deleted them too early. It requests new checkpoints only if the
//     target has deleted or foreign records after the stored ones.
//   - A topic that was not observed recently makes the comparison unknown.
//   - A difference that only the source can show is kept until both clusters have been read again, or the term ends.
package standby
