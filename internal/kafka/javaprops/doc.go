// Package javaprops reads the properties files of Java clients, including their JAAS login modules, and converts them
// to a cluster.Config.
//
// Guarantees:
//   - ToConfig reports all errors at once, under their Java property names.
//   - A property that starts with "ssl.", "sasl." or "security." is either supported or rejected. As in the Java
//     client, a supported property is ignored if security.protocol does not use it.
//   - Secrets never appear in errors, even if the file is malformed.
//
// The package does not use the network.
package javaprops
