// Package spill sits between a fetcher and a lane. While the lane's target is unavailable, it keeps fetching and writes
// the batches to disk, so that they survive the source's retention.
//
//	fetcher ──► Partition ────────── direct ───────────► lane
//	               └──► queue.Queue ── drained in order ──┘
//
// The package guarantees the following:
//   - A lane receives batches from disk up to the last spilled offset, and from the source after that, never from both
//     at once.
//   - Once a partition spills, everything from the lane's committed checkpoint on is written to disk. The partition
//     stops spilling only when the lane has received all spilled batches. A file is deleted only after a checkpoint
//     past its last offset is committed.
//   - Spilling needs neither the target nor the checkpoint store.
//   - A lane that rewinds to its checkpoint, or a restarted process, reads the spilled batches from disk.
//   - Batches that are corrupt on disk are fetched again. If the source has deleted them, the lane sees a deleted range with the
//     exact offsets and handles it like any other deleted range.
//   - A full disk causes backpressure: nothing is fetched until there is free space.
//
// By default, the spill queue writes every batch to disk immediately. With MemoryFirst, the queue keeps batches in
// memory until its memory is full. In that mode, the guarantees above treat the queue's memory as part of the disk.
// Batches in memory are lost when the Partition is closed.
//
// Manager.Run starts all goroutines: one that syncs files, a timer, and a few I/O workers that all partitions share.
//
// The package works with batches and offsets. It must not import wire, cluster, fetcher or producer.
package spill
