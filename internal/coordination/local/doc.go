// Package local is the coordination backend for a controller and workers in one process. The state is in memory.
//
// Changes that an operator makes are also stored in the state directory: settings, paused partitions, topics added by
// hand, removed topics and pending commands (docs/formats.md). A change is stored before it takes effect. Automatically
// discovered topics are not stored. Otherwise, a restart could resume copying a topic that the configuration now
// excludes. The assignment, pinned partitions, drained workers and the flag that enables balancing are not stored
// either, because worker IDs may change with a restart.
package local
