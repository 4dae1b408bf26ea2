// Package keys finds out whether both clusters have the same latest value for each key of a compacted topic.
package keys
