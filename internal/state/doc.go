// Package state exports and imports the stored state of one route.
//
// A Snapshot is the only portable form of that state. Three commands use it:
//
//   - A backup is an Export from a running route. The JSON of the Snapshot is the backup file.
//   - A restore is an Import into a running route. A stored value wins over the value of the snapshot, and a Guard
//     omits the parts that have become unsafe since the export. Package backup implements both commands.
//   - A migration is an Export and an Import between two stopped backends, with a stricter conflict rule:
//     Snapshot.Without fails if the destination has an entry that differs from the snapshot.
//
// New state belongs in a new offsets.Table, because a Snapshot must not gain a field. The checkpoint store is copied without
// knowing its tables.
package state
