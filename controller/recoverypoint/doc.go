// Package recoverypoint measures the recovery point of each partition: the age of the oldest source record that is not
// yet on the target. The leading controller measures it, so that it also covers partitions that have no worker.
//
// The age comes from the record's timestamp. A worker reads the timestamp from the first batch in its queue. If the
// record is in no queue, the [Monitor] fetches one batch from the source.
//
// A producer can set any timestamp. The Monitor therefore also lists the log end offsets at an interval. A record was
// appended after the last listing that did not include it, and before the first listing that did. A timestamp outside
// of that range is moved to the nearest end of the range.
//
// The result is 0 only if a recent response from the source shows that no record is missing. While the source does not
// respond, the result is the time since its last response, because producers may still be writing to the source.
package recoverypoint
