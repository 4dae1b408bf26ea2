// Package padding gives records the same offsets on the target as on the source (route.preserve_offsets).
//
// A broker assigns consecutive offsets, so a copy of a topic without holes differs only by its start offset. A Padder
// closes that difference before the first record is copied. It appends filler records to the empty target partition
// until the log end offset equals the source offset, and removes them with DeleteRecords (docs/adr/024).
//
// The guarantees are:
//
//   - No overshoot. The sequence number of a filler follows from its offset, so the broker rejects or deduplicates a
//     batch that a retry or a second owner sends again. A broker may forget a producer ID, so a batch is also never
//     resent, and is sent only right after a response has shown the log end offset.
//   - Only fillers are deleted. Every deletion covers a range that was just read from the target's log.
//   - No filler is written before a DeleteRecords request has succeeded.
//   - The only state is offsets.Padding and the target's log, so any worker can continue after a crash.
//   - Memory is bounded by Config.Concurrency, and the undeleted fillers of a partition by Config.RoundBytes.
//
// A compacted partition with many holes gets a second padding, which copies its records with fillers between them and
// waits until the log cleaner has removed the fillers (see copier). That padding never sends DeleteRecords.
//
// This package does not write checkpoints. Package recovery decides when padding begins, and stores its result.
package padding
