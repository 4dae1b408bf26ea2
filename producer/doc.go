// Package producer is the target side of the data path. For each target broker, it builds Produce requests from the
// next batch of every lane whose partition the broker leads. It keeps many requests in flight and passes each response
// to its [Lane]. It also queries the target's producer state and log for lanes that must find out which of their
// batches were stored.
//
// It guarantees the following:
//   - A lane's batches are sent in order, over one connection at a time.
//   - Every batch taken from a lane gets exactly one result, in order.
//   - A partition with slow responses moves to a dedicated connection, so it does not keep blocking other partitions.
//
// The producer never resends a batch and never chooses offsets or sequences. The lanes do that.
//
// [Producer.Run] owns all goroutines: the control loop, one sender per connection, and one goroutine for each group
// of producer state queries that start together.
//
// This package must not import fetcher, mirror, handler or connector.
package producer
