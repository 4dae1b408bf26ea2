// Package handler decides which records are copied, in which form, and to which target partition. It implements the topic
// rules: target names and their reversal, partition alignment, filters and transforms. It also resolves the settings of
// the rules that other packages apply, such as topic configs. [Provenance] implements `loops: drop`.
//
// All results depend only on the configuration, never on earlier records. Every worker therefore computes the same
// target partition and keeps the same records. When a partition moves to another worker, its sequence numbers stay
// valid. The batches of a topic without a filter or transform are forwarded raw, without being decoded.
//
// A Handler is safe for concurrent use and starts no goroutines. The package works on batches and records only: it must
// not import the fetcher, the mirror, the producer or a Kafka client.
package handler
