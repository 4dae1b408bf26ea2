// Package lines provides non-blocking output for a process's log and progress messages.
//
// Writing a line never waits for the reader. Otherwise a busy disk, a stalled pipe or a suspended terminal would block
// every goroutine that logs, including the data path. Lines keep their order. When the queue is full, lines are dropped
// and replaced with one line that reports how many.
//
// NewLogger creates a logger that rate-limits repeated warnings and errors.
//
// Concurrency: Serve starts one goroutine, which the caller must stop. If that goroutine is blocked in a write, it
// remains until the process exits.
package lines
