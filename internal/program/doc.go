// Package program contains what all Causeway programs share: signal handling, the version, the usage text, exit codes,
// and their output: the log, the final error message, and files that are replaced atomically.
//
// Main starts one goroutine, which waits for signals and lives as long as the process. OutputQueue.Serve starts one
// goroutine, which the caller must stop. If that goroutine is blocked in a write, it remains until the process exits.
// The package must not depend on any specific program.
package program
