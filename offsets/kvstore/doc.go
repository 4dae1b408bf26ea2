// Package kvstore stores the checkpoints of a route in a compacted Kafka topic, through package statelog. Several routes
// and the coordination backend can share one topic. docs/formats.md describes the keys.
package kvstore
