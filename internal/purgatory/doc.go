// Package purgatory holds delayed operations, like the purgatory of a Kafka broker. An operation waits until it becomes
// ready, times out or is cancelled.
//
// An operation watches keys. Code that changes the state for a key must call Signal or CheckAndComplete after the
// change. Signal may be called with locks held.
//
// Guarantees:
//   - An operation ends exactly once. Done is called once, and Ready is not called during or after that call.
//   - No signal is lost. A signal that arrives while an operation is being added or checked causes another check.
//   - Ready and Done are called without the purgatory's lock. The Ready function of an operation is never called
//     concurrently.
//   - The purgatory keeps no reference to an operation that has ended.
//   - Timeouts are as precise as Go's timers.
//
// Concurrency: one background goroutine handles timeouts and signals. It runs only while operations are waiting, and
// Close waits for it.
//
// This package imports only the standard library, the metrics library and backoff.
package purgatory
