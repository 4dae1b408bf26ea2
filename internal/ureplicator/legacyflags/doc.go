// Package legacyflags parses the command lines and properties files that uReplicator's start scripts pass to its
// programs.
//
// It follows uReplicator's rules, but adds warnings where uReplicator is silent:
//   - An option can start with one dash or two.
//   - A command-line option overrides the properties file, and the file overrides the default.
//   - An argument that is not an option is ignored, with a warning.
//   - An invalid value is replaced with the default, with a warning.
//
// Each program declares its own options. The package starts no goroutines and does no I/O.
package legacyflags
