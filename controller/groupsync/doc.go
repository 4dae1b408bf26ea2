// Package groupsync translates the committed offsets of source consumer groups and commits them on the target. It runs
// as a job of the leading controller, in rounds. docs/adr/022-group-sync.md explains the design.
//
// It guarantees the following:
//   - A committed offset never skips a mirrored record that the group has not read, and is inside the target's log.
//   - A target partition that is known to have other writers is neither synced nor purged (shared.go).
//   - An offset never passes a known gap on the target that the group has not read, unless the gap is accepted (gaps.go).
//   - Each partition of a topic that a group reads has a row, which says how many offsets the group would skip or repeat
//     on the target (effect.go).
//   - An offset is not exact while a transaction has a later one (pending.go).
//   - The status and all cutovers classify a group with [Group.Risks].
//   - A group with members on the target is not changed. The coordinator enforces this, so there is no race.
//   - An offset that a consumer or an operator committed on the target is never moved backwards, unless it is forced.
//   - A synced offset is removed when the source has deleted its original. Otherwise the group has a risk (deleted.go).
//   - A synced offset does not expire, so it outlasts a cutover and the mirror (expiry.go).
//   - A group that is ahead of the mirror is corrected when the mirror catches up. That needs neither the source nor
//     this process's memory, because the sync record of each commit has the source offsets (sync_record.go).
//     An offset that cannot be synced yet has a sync record too (unsynced.go).
//   - The metadata string of an offset is the application's own, or is empty.
//   - The offset of a group with outputs is never ahead of the mirrored results (applications.go, results.go).
//   - An offset in a copy of a target topic is translated back to the original (copies.go).
//   - A group belongs to the cluster on which it has run. A staying group is not synced after a cutover, and a group
//     on the target that only has the same name is not changed (site.go).
//   - An offset that came from the target through another route is not copied back.
//   - A round in which nothing has changed commits nothing, apart from a refresh for targets that let offsets expire.
//   - The copy of a repartition topic is purged only below the application's offset on the target (purge.go).
//   - A failure affects only the groups and partitions that it concerns.
//
// A round reads the groups and their outputs (round.go), decides for each partition (decide.go, which does no I/O),
// and commits. It then publishes offset maps, purges copies, and publishes the result (report.go) with its conditions
// (observe.go). A term owns one more goroutine, which refines inexact translations (refine.go).
//
// moved.go recognizes a group that has moved before its cutover. [OverlapFinder] finds the groups that run on both
// clusters, also if group sync is off.
package groupsync
