// Package keys finds out whether both clusters have the same latest value for each key of a compacted topic.
// docs/adr/047-keys-of-compacted-topics.md gives the reasons for its design.
//
// # Suspect partitions
//
// Three things can make keys differ: a copy that began at an unknown state of the target, a fetch of a range from which
// the log cleaner had removed records, and a known gap. Workers record the first two in the checkpoint
// (route.Continuity). Together, the three are the risk of a partition. A partition is suspect unless it has no
// risk, or a stored result covers its risk (verdict.go). Nothing has to be written to make a partition suspect,
// so no crash can lose a suspicion.
//
// DeleteRecords on the source adds to the risk too. Each leader finds it from the log start offsets (deletions.go), and
// stores it for a failover.
//
// A compacted range is harmless if the mirror lags by less than delete.retention.ms. The leader measures that, and then
// extends the stored result without reading a record (tracker.go).
//
// # Comparison
//
// The leader compares a suspect partition when the mirror has caught up (compare.go). Only keys and values are compared,
// by their hashes. A tombstone equals an absent key. A Budget limits the memory and the rate for the whole process.
//
// # Guarantees
//
//   - No partition is scanned unless it is suspect or has a differing key.
//   - Job.Assess never waits for a comparison, and works without the source.
//   - No key or value is stored, logged or reported.
package keys
