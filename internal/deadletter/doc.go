// Package deadletter encodes, lists and replays dead letters. A dead letter is a record that its target topic has
// rejected. It is stored in a dead-letter topic on the target cluster, with headers that identify its source.
//
// A dead letter is first written to the target with acks=all. Only then are the event about the dead letter and the
// checkpoint stored. After a crash between these steps, the next owner of the partition writes the dead letter again. A
// dead letter can therefore appear twice, with the same source headers.
//
// Replayed records are appended to the end of their target partition. The replay progress is stored on the target as
// consumer group offset metadata, after about every 1 MiB. After a crash, the records since the last save are replayed
// a second time.
//
// The package starts no goroutines and must not import the data path. The connector writes dead letters, and the admin
// API replays them.
package deadletter
