// Package mirror is the data path between the fetcher and the producer. It has one lane for each source partition. A
// lane queues the fetched batches, assigns their producer sequences, and tracks which of them the target has
// acknowledged. DESIGN.md explains why this copies every record exactly once.
//
// The package guarantees the following:
//   - A partition has one lane with one queue, and batches are sent only in the order of that queue.
//   - A checkpoint is committed only when all earlier records are known to be replicated on the target, normally from
//     an acks=all response (send.go).
//   - After a failure, a lane sends nothing new until a takeover has found out which records the target has (package
//     takeover).
//   - No record is skipped without an event.
//
// A lane does no I/O and starts no goroutine. It is called concurrently by its stream (handle), by a fetcher (Want,
// Append, Fail) and by a producer (Take, HandleResponse, NextQuery, HandleQueryResult). Each Stream has one goroutine
// that prepares batches and one that commits checkpoints. Mirror.Run waits for both.
//
// The package works with batches and offsets, not with Kafka requests. It must not import wire, cluster, fetcher,
// producer or connector.
package mirror
