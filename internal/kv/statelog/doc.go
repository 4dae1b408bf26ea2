// Package statelog is a key-value store with compare-and-set, kept in a compacted Kafka topic that has one partition.
// Every process reads the whole topic and holds the current values in memory. docs/adr/028-kafka-backend.md explains the
// protocol and why it stays correct while the log cleaner runs.
//
// There are two kinds of keys, and a key must always be written in the same way:
//   - [Log.Update] writes versioned keys. Any number of processes may change such a key concurrently.
//   - [Log.Put] writes plain keys, for which the last write wins. They suit state that has one writer, and they leave
//     nothing in the topic after they are deleted.
//
// If the topic is deleted, truncated or holds a record that this package did not write, every operation fails with
// [ErrDamaged]. Missing state is never reported as empty state.
package statelog
