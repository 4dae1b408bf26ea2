// Package route defines the types that all other packages share:
//
//   - routes, partitions, offsets and topic IDs;
//   - an operator's requests, with their stored format: the definition of a route (spec.go), settings, which persist
//     (settings.go), and commands, which are executed once (command.go);
//   - the errors of such requests (errors.go), and those of a partition (partition_error.go).
//
// Every value that the package writes can be read back. A parse error names the key, the value and the reason.
//
// The package does no I/O, has no state and imports only the standard library.
package route
