// Package queue buffers data that cannot be sent yet. Each partition has a queue that fills memory first and then
// overflows to disk, so that an outage of the target can last longer than the source's retention.
//
// The package guarantees the following:
//   - Items are taken in the order in which they were put, whether they are in memory or on disk. A transaction is
//     stored completely or not at all.
//   - Once a queue overflows, every item from its committed offset on is on disk. New items are written too, until the
//     items on disk have been read and removed. During that time, memory is only a read cache of the oldest items, so
//     a killed process loses none of them.
//   - Written data is synced every Config.SyncInterval (see Stats.Safe).
//   - Corrupt data is never returned. It is reported as a Corruption with its exact offsets, and later items can still
//     be read.
//   - Nothing is dropped. A full disk returns ErrFull, and files that are unreadable or do not match the checkpoint are
//     set aside.
//   - Writes never take the files of all queues above Config.MaxBytes.
//
// The only goroutine is Store.Run, which syncs all queues. Put.Commit, Take.Next and Queue.Trim do I/O on the caller's
// goroutine, never with Queue.mu held.
//
// The package knows nothing about Kafka or the contents of the items.
package queue
