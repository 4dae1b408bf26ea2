// Package handler decides which records are copied, in which form, and to which target partition. It implements topic
// mapping, partition alignment, filters and transforms.
//
// All results depend only on the configuration, never on earlier records. Every worker therefore computes the same
// target partition and keeps the same records. When a partition moves to another worker, its sequence numbers stay
// valid. The batches of a topic without a filter or transform are forwarded raw, without being decoded.
//
// A Handler is safe for concurrent use and starts no goroutines. The package works on batches and records only: it must
// not import the fetcher, the mirror, the producer or a Kafka client.
package handler
