// Package kafka is the coordination backend that needs only a Kafka cluster. docs/adr/028-kafka-backend.md gives the
// reasons for its design, and docs/formats.md describes its records.
//
// Each process is one [Node]. The nodes of a deployment join one Kafka group, whose only result is a roster: the list of
// live nodes and the leader. Everything else is in the state topic (package statelog), separately for each [Route]. The
// leader writes the assignment. Each worker derives its own transitions from the assignment and from the states that
// the other workers report.
//
// A group rebalance moves no partition and pauses nothing. While Kafka is unreachable, a worker keeps mirroring its
// partitions, because two owners of a partition cannot store a record twice.
package kafka
