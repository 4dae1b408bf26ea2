// Package config defines the YAML configuration file: its sections, their defaults and their validation.
//
// All Causeway programs use the same file format. Each program parses the whole file and validates only the sections
// that it uses, so a worker and its controller can share one file.
//
// Unknown keys are errors. Validation reports all errors at once, each with the key, the value and the reason. The
// package starts no goroutines.
//
// Only the programs may import this package. It embeds the configuration types of the cluster and handler packages, and
// must not depend on the data path.
package config
