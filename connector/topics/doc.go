// Package topics creates, grows and watches the target topics of one route.
//
// A Manager prepares the target topics of partitions that start, and reports what others change later. A
// ConflictMonitor compares their configs with the source's. The check command uses Creator too, so that it predicts
// what a worker will do. The package knows nothing about lanes or checkpoints, and it starts no goroutines.
package topics
