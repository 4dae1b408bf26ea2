// Package replace replaces files atomically. A reader sees either the old content or the new content, even after the
// machine crashes.
//
// The package starts no goroutines and imports only the standard library.
package replace
