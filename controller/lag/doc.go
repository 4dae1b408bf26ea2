// Package lag measures how far the target is behind the source. The leading controller does the measuring, so that it
// also covers partitions that have no worker.
//
// # Lag in records
//
// A [Table] compares the end offsets of the source with the committed checkpoints. Load balancing uses it to find the
// partitions that are lagging or stuck.
//
// # Recovery point
//
// The recovery point is a time before which the target has every record. The [Monitor] lists the log end offsets at an
// interval. When the target has acknowledged everything before a listed offset, the time before that request is proven.
// Package status combines these times with the listings of the source's topics, and package monitor passes the result on to
// the next leader.
//
// The Monitor also estimates the age of the oldest source record that is not yet on the target. The age comes from the
// record's timestamp. A worker reads the timestamp from the first batch in its queue. If the record is in no queue, the
// Monitor fetches one batch from the source.
//
// A producer can set any timestamp. But a record was appended after the last listing that did not include it, and before
// the first listing that did. A timestamp outside of that range is moved to the nearest end of the range.
//
// The age is 0 only if a recent response from the source shows that no record is missing. While the source does not
// respond, the age is the time since its last response, because producers may still be writing to the source.
//
// # Progress group
//
// A [Publisher] commits the progress of a route to a consumer group on the source cluster. Tools that show consumer
// lag, such as kafka-consumer-groups, Burrow and kminion, then show the lag of the mirror. The mirror never reads its
// position from this group.
//
// Every committed offset has a metadata string that identifies the route. The Publisher does not write to a group that
// has any other offset, or that a consumer has joined. A mistyped group name therefore cannot move the offsets of an
// application.
package lag
