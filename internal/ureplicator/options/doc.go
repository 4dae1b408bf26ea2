// Package options converts the command lines and properties files that uReplicator's start scripts pass to its worker,
// controller and manager. The result is a config.File, so no other package needs to know these options.
//
// The parser follows uReplicator's rules, but adds warnings where uReplicator is silent:
//   - An option can start with one dash or two.
//   - A command-line option overrides the properties file, and the file overrides the default.
//   - An argument that is not an option is ignored, with a warning.
//   - An invalid value is replaced with the default, with a warning.
//   - An option for a feature that Causeway does not have is ignored, with a warning.
//
// The package reads the files that the options name. It starts no goroutines and does no network I/O.
package options
