// Package route defines the basic types that all other packages share, such as routes, partitions, offsets and topic
// IDs.
//
// It does no I/O, has no state and imports only the standard library.
package route
