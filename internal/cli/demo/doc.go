// Package demo runs a mirror between two small clusters. It produces random records to the source, and
// compares the clusters at the end. The clusters run in this process. Run owns all goroutines.
package demo
