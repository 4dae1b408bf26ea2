// Package backup takes and restores the backups of a running route. A backup is a state.Snapshot.
//
// Package state knows the contents of a snapshot. This package adds the safety rules:
//
//   - A backup fails if the route has lost a part of its state (completeness.go).
//   - A file is kept if the backup that replaces it lacks something (replace.go).
//   - A restore replaces no stored value, and never mirrors a promoted or deselected topic (restore.go).
//   - A restore uses an old checkpoint only if that cannot duplicate or lose a record (restore_store.go).
package backup
