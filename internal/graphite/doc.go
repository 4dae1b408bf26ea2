// Package graphite sends metrics to Graphite in its plaintext protocol, under the names that uReplicator dashboards
// use.
//
// While Graphite is unreachable, samples are dropped. They are not buffered, and no other work is blocked. Run executes
// in the caller's goroutine. The package defines no metrics; each program supplies its own.
package graphite
