// Package demo runs a standalone mirror between two small clusters that a generator fills, and compares the clusters at
// the end. The clusters run in this process, or are real Kafka brokers in child processes. Run owns all goroutines.
package demo
