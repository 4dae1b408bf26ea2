// Package gaps keeps the known gaps of a direction: the records that only one of its clusters has or had.
//
//   - Table is the stored list. The workers add the records that they skip. Group sync and the checks of cutovers read it.
//   - Finder reads the logs. It finds the stranded tails of promoted topics, and the records that applications have
//     written to a standby.
//   - StartComparer finds the records that the target has deleted before they expired.
//   - Watcher and ForeignWatcher repeat the searches of Finder. Watcher reports the gaps that are not accepted to the status.
//     ForeignWatcher spreads a long search over several checks, and stores the progress for the next leader.
//   - Service lists, exports and accepts gaps for the API.
//
// A gap is stored before the cutover offsets that imply it, so a crash never leaves a missing record unreported.
package gaps
