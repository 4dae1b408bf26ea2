// Package schemasync copies the subjects of a route's topics from the schema registry of the source to that of the target,
// over Confluent's REST API. The schemas keep their IDs, so the records need no change.
//
// A [Syncer] runs on the leading controller. A round (round.go) reads both registries (listing.go, memory.go), selects the
// subjects (selection.go), compares them (comparison.go), imports what is missing (importer.go), copies the compatibility levels
// (settings.go), and publishes a [Report] (summary.go).
//
// Only one of the two registries assigns IDs. The other one is in IMPORT mode. They change roles when the last topic has
// moved (role.go), which package companion describes for the cutovers. The direction then only checks that the active
// registry keeps its data (active.go).
//
// The package guarantees the following:
//   - It never replaces a version, and never deletes one permanently. It writes nothing to the direction's source.
//   - A version counts as copied only if the target has returned it with the same ID and the same schema.
//   - It reserves a range of IDs before it makes a registry writable (reserve.go). An ID that was not copied then gives
//     an error, and never another schema.
//   - It sets IMPORT mode only on a registry that is empty, or that a cutover has just made the standby.
//   - A round without changes writes nothing.
//
// docs/adr/052-schema-sync.md explains the design.
package schemasync
