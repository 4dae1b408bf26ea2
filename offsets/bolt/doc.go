// Package bolt stores checkpoints, the route state and error events in a single bbolt file. It is the store for a
// process that runs without ZooKeeper.
//
// # Guarantees
//
//   - Each save is one transaction and is durable when it returns.
//   - If the process is killed, the file contains the last completed save.
//   - A second process that opens the same directory gets [ErrLocked].
//   - A copy of the directory of a stopped or paused process is a valid store.
//   - Disk failures and corruption are returned as *offsets.StorageError and never cause a panic.
//
// The package starts no goroutines. Within this module, it may import only offsets and route. docs/formats.md describes
// the file format.
package bolt
