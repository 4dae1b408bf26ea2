// Package process provides the common infrastructure of a process that runs a worker, a controller, or both: the
// listener and the API server, the metrics registry, the event log and its history, the shutdown order, and the
// configuration reload on SIGHUP.
//
// Run owns all goroutines. The package does not know which components a process has or how they are coordinated.
package process
