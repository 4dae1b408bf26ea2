// Package statelog implements kv.Store in a compacted Kafka topic that has one partition. Every process reads the whole
// topic and holds the current values in memory. docs/adr/028-kafka-backend.md explains the protocol and why it stays
// correct while the log cleaner runs.
//
// If the topic is deleted or truncated, or holds a record that may have replaced state, every operation fails with
// kv.ErrDamaged. Other foreign records, a log cleaner that is behind, and a quota are conditions.
package statelog
