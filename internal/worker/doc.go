// Package engine builds the data path of a worker from the configuration file, and converts its status to the types of
// the API. It also monitors certificate expiry and free disk space.
//
// Engine.Run owns all goroutines. The package must not import helix, statemodel or controller, because it does not
// decide which partitions run.
package worker
