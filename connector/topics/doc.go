// Package topics creates the target topics of one route, adds partitions to them, and monitors them.
//
// A Manager prepares the target topics of starting partitions, and reports later external changes. A ConflictMonitor
// compares their configs with the source's. The check command uses Creator too, so that it predicts what a worker will
// do. The package does not depend on lanes or checkpoints, and it starts no goroutines.
package topics
