// Package local is the coordination backend for a controller and workers in one process. The state is in memory.
//
// What an operator has changed is also stored in the state directory: settings, paused partitions, topics added by
// hand, removed topics and pending commands (docs/formats.md). A change is stored before it takes effect. Discovered
// topics are not stored, so that a topic that was excluded before a restart is never copied after it. The assignment,
// pins, drained workers and the balancing switch are not stored either, because worker IDs may change with a restart.
package local
