// Package align decides when a lane appends abort markers, so that every record gets its source offset on the target
// (route.preserve_offsets, ADR 40). It does no I/O, and has no lock and no clock.
//
// A marker takes one offset, and no consumer sees it. A broker does not deduplicate markers, and a surplus marker cannot
// be removed. These rules prevent surplus markers:
//
//  1. The number of markers is the difference between the wanted offset and a replicated log end offset. No request is
//     ever repeated, and a surplus is absorbed by the next holes.
//  2. Markers are sent only while nothing is in flight. Otherwise they would take the offsets of a rejected batch.
//  3. The sequence numbers elect the writer. The broker appends a batch for only one owner, and that owner fills the holes
//     after the batch. Any other owner must first see that the log has not grown for Config.LateWriteWindow.
//  4. Each takeover raises the coordinator epoch, so the broker rejects late markers from before that takeover.
//
// The package never decides which records are sent, so exactly-once delivery does not depend on it.
package align
