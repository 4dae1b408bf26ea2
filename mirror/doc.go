// Package mirror owns the lanes and streams of the data path: what was fetched, made ready, sent and acknowledged of each partition, in
// order.
//
// It promises:
//   - order: a partition has one lane, the lane one queue, and only the queue's order is ever sent;
//   - a position is committed only when an acknowledgement with acks=all covers everything before it (outlet.go);
//   - after any failure nothing new is sent before a takeover has found out what the target has (package takeover);
//   - nothing is skipped without an event.
//
// A lane does no I/O and starts no goroutine. It is called by its stream (handle), by a fetcher (Want, Append, Fail) and by a
// producer (Take, HandleResponse, NextQuery, HandleQueryResult). Each Stream has one goroutine that handles batches and one
// that commits checkpoints; Run waits for both.
//
// It must not import wire, cluster, fetcher, producer or connector: it sees batches and offsets, no Kafka type.
package mirror
