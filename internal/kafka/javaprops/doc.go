// Package javaprops reads the properties files of Java clients, including their JAAS login modules, and converts them
// to a cluster.Config.
//
// Guarantees:
//   - ToConfig reports all errors at once, under their Java property names.
//   - An unsupported security setting is rejected, not ignored.
//   - Secrets never appear in errors, even if the file is malformed.
//
// The package does not use the network.
package javaprops
