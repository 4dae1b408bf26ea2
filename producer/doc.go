// Package producer writes batches to the target cluster. It builds Produce requests for each target broker. A request
// contains the next batch of each partition that the broker leads. The producer keeps many requests in flight and
// passes each response to the partition's [Lane]. When a lane does not know which of its batches were stored, the
// producer queries the target's producer state and log.
//
// It guarantees the following:
//   - A lane's batches are sent in order, over one connection at a time.
//   - Every batch taken from a lane gets exactly one result, in order.
//   - The abort markers of a lane keep their place between its batches. Those of many lanes share a request.
//   - A partition with slow responses moves to a dedicated connection, so it does not keep blocking other partitions.
//
// The producer never resends a batch and never chooses offsets or sequences. The lanes do that.
//
// [Producer.Run] owns all goroutines. There is one control loop and one sender per connection. Each group of producer
// state queries also runs in its own goroutine, and one goroutine retries a failed Metadata request.
//
// This package must not import fetcher, mirror, handler or connector.
package producer
