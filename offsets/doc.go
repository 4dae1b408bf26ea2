// Package offsets defines the stored state of a route: the [Checkpoint] of each partition, the [Route] record, the
// [Store] interface, and the rules for changing stored state.
//
// The rules are the same for every store. [Advance] and [Replace] decide whether a write is allowed, and a store only
// applies the result atomically. Package storetest verifies this. With the same producer ID and epoch, the source
// offset never decreases. Any other change requires a compare-and-set through [Store.Begin].
//
// A checkpoint includes the [Map] of its partition. [Checkpoint.Translate] uses it to find the target offset at which a
// consumer continues. The result never skips a mirrored record (ADR 21). [Checkpoint.Fit] reports whether a log
// was recreated or truncated after the checkpoint, which makes its offsets invalid.
//
// The package does no I/O, reads no clock, starts no goroutines and does not log. It imports only the standard library
// and route. The store implementations are in subpackages.
package offsets
