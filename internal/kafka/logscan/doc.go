// Package logscan reads a source partition and its target partition, outside the data path, to match records between
// them. Callers use it to find the first record that a target has lost, or the target offset that corresponds to a
// source offset.
//
// Source records are counted the way they are mirrored: control records, aborted transactions and records that the
// handler drops are excluded. Producer sequence numbers are derived from the source log (docs/adr/002). Counting the
// source records after a checkpoint therefore gives each record's sequence number on the target. The target's batch
// headers contain the producer ID and the sequences.
//
// A count is correct only if no source record has been removed since it was mirrored. Callers therefore compare the
// digest of the resulting source record with the target record, and treat a mismatch as an error.
//
// CopySearch needs no sequence numbers. It compares the contents of two whole logs. Describe reads only the offsets.
//
// The package starts no goroutines and reads about 1 MiB at a time. It must not import the data path.
package logscan
