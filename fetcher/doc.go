// Package fetcher is the source side of the data path. It finds the leaders of the assigned partitions, fetches from
// them, and passes complete, still compressed record batches to each partition's [Lane].
//
// It guarantees the following:
//   - A lane receives its batches in order, and every batch has a valid CRC.
//   - Control batches, empty batches and, with read_committed, aborted transactions are removed.
//   - A lane is never called after Remove has returned.
//   - An idle partition or a full lane does not slow down other partitions. Idle (cold) partitions share one long poll,
//     and active (hot) partitions use a separate connection. So do lagging partitions whose reads are slow.
//   - Config.Linger delays only fetchers that have caught up, never a backlog.
//   - Fetched data exceeds the memory budget by at most one oversized batch per connection.
//
// A partition's leader and [Index] select its fetcher. Each fetcher has up to three connections, each with an incremental
// fetch session (KIP-227). [Fetchers.Run] owns all goroutines and waits for them before it returns.
//
// Lock order: member.call is acquired before the lane's locks. The locks of Fetchers, the router and the fetch loops
// are leaf locks.
//
// This package must not import producer, mirror, handler or connector.
package fetcher
