// Package yamlconf parses configuration files. It provides strict YAML decoding, environment variables, sizes, durations
// and secrets that are stored in files.
//
// Guarantees:
//   - Nothing in a file is ignored. An unknown key is an error that includes the line number and the closest known key.
//   - All errors are reported at once.
//   - A value from the environment cannot change the structure of the document, and is never quoted in an error.
//
// The package does not read the environment itself and starts no goroutines. It defines no settings; each package
// declares its own.
package yamlconf
