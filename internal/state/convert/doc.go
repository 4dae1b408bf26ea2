// Package convert checks the format of stored state, and converts older state to the current format. No other package
// knows an older format. docs/development/formats.md describes the formats and the conversion.
//
// Open does that for a state topic, a state directory or ZooKeeper, before a route uses it. Backup and Gateway do it for
// the other stored state. Contents and Routes convert only in memory, for readers that must not write.
//
// Formats 1 and 2 may lack the number, so the conversion recognizes format 1 by the tables and fields that format 2 does
// not have. It changes nothing else, and is therefore idempotent. It edits JSON instead of using the types of other
// packages, so that it still produces format 2 when those types describe a later format.
package convert
