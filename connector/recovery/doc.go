// Package recovery decides where a partition resumes.
//
// Resolver.Resolve takes the partitions of one topic and returns a stored checkpoint, or an error, for each. For one
// partition the first matching rule applies:
//
//  1. It has no checkpoint and is new: it gets a first checkpoint (first_checkpoint.go). After an earlier mirror, it
//     starts at that mirror's committed offset (group_start.go), or halts if it may repeat records (earlier_mirror.go).
//  2. An operator has requested a reset (reset.go).
//  3. Its checkpoint was lost: it halts, or resumes after the target's last record (missing_checkpoint.go).
//  4. Another program wrote the checkpoint, a topic was recreated, or the mapping or filter has changed (resume.go).
//  5. It was stopped because it could not continue in its producer epoch (restart.go).
//  6. Otherwise it resumes from the checkpoint.
//
// With route.preserve_offsets, a checkpoint for an unused target partition is first stored with a padding. The
// partition waits until the padding has ended, and rules 4 to 6 apply afterwards (padding.go).
//
// Sequence numbers count records from the checkpoint, so every rule that moves a checkpoint starts a new producer epoch
// (epoch.go). An event that explains skipped or repeated records is stored before the checkpoint. After a crash between
// these two writes, the next owner repeats the decision, so a gap is never unreported.
//
// A checkpoint without a leader epoch gets that of the preceding source batch (leader_epoch.go). The caller stores it.
//
// LossChecker finds the running partitions whose target has lost records (target_loss.go).
//
// The only background goroutines are those of log searches (search.go) and leader epoch reads.
// Resolver.Wait waits for them.
package recovery
