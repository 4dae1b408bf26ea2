// Package ownership records which route copies a source topic to a target topic, so that two routes of a deployment never
// store the same records twice. docs/development/formats.md describes the records.
//
// A worker calls [Table.Claim] before it writes to a target topic. The first route that claims a pair of topics owns it.
// Clusters and topics are identified by their IDs, because names and addresses have aliases.
//
// A topic passes to another route when its owner has stopped it, and the checkpoints and [Table.Follows] pass with it.
// The checkpoints of the recorded owner are therefore always the latest ones, even after that route was removed. This also
// makes a handover safe if the previous owner only looks stopped, for example because its process is paused. Both
// routes then send the same sequence numbers for the same records, like two workers of one route
// (docs/adr/002-deterministic-sequences.md).
package ownership
