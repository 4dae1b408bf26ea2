// Package decodedsize computes how much memory kmsg allocates to decode a message, before kmsg sees the message.
//
// The size on the wire says little about that. An empty topic with a tagged field has 5 bytes, and kmsg allocates about
// 400 bytes for it.
//
// The package has no table of Kafka's schemas, which would become outdated with each upgrade of kmsg. It derives the
// layout of a message from kmsg's own types and encoder (derive.go), and checks the result against an encoded example.
// If that check fails, [Of] rejects every message of that API version.
//
// Guarantees:
//   - [Of] takes linear time, and allocates nothing once the layout is known.
//   - If [Of] accepts a body, ReadFrom allocates at most the returned number of bytes.
//
// Concurrency: all functions are safe for concurrent use.
package decodedsize
