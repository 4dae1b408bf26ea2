// Package program contains what all Causeway programs share: signal handling, the version, the usage text, error output
// and exit codes.
//
// It starts two goroutines. One waits for signals and lives as long as the process. The other writes the final error
// message, and PrintError waits for it. The package must not depend on any specific program.
package program
