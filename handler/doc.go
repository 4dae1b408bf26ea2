// Package handler decides which records are copied, in which form, and to which target partition. It implements topic
// mapping, partition alignment, filters and transforms.
//
// All results depend only on the configuration, never on earlier records. Every worker therefore computes the same
// target for a partition and keeps the same records, so the sequence numbers counted by one worker are valid for the
// next owner. A topic without a filter or transform has no record function, and its batches are forwarded raw.
//
// A Handler is safe for concurrent use and starts no goroutines. The package works on batches and records only: it must
// not import the fetcher, the mirror, the producer or a Kafka client.
package handler
