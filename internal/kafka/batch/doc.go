// Package batch parses, validates, patches and rewrites Kafka record batches in their wire format. It supports v2
// record batches, the legacy message formats 0 and 1, and all compression codecs.
//
// A batch takes one of two paths:
//   - Raw: [Batch.Patch] changes the header in place and leaves the payload compressed. The new CRC is derived from the
//     old one, so the target broker still detects a corrupted payload.
//   - Rewrite: a [Rewriter] decodes the records and encodes them into new batches with a new CRC.
//
// No input can make decoding panic or exceed its share of the memory limit (see [SetMemoryLimit]). Invalid input
// returns a *CorruptError, and input that needs too much memory returns a *TooLargeError. The package does no I/O,
// starts no goroutines, does not log and does not read the clock.
//
// A [Batch] is a view of the caller's buffer. A [Record] is a view of its Reader's buffer, or of the batch if that is
// uncompressed, and is valid until the next call to the Reader. The batches that [Rewriter.Rewrite] returns are newly
// allocated and belong to the caller.
//
// This package imports only the standard library, route and the codec libraries. It must not import a Kafka client.
package batch
