// Package controller manages the cluster of one route. It decides which topics are mirrored and which worker mirrors
// each partition, and it measures the lag of each partition. It writes assignments to a coordination.Cluster, and the
// backend turns them into state transitions on the workers.
//
// It guarantees the following:
//   - Only the leader makes changes. It keeps the state in memory, so adding a topic does not read the other topics.
//   - Changes are made one at a time with compare-and-set, and only changed topics are written.
//   - Partition counts only grow, and an expansion does not move existing partitions. A blacklisted partition stays
//     blacklisted through moves and expansions.
//   - A partition moves only if its owner is down or draining, if it is stuck or pinned, or if the move improves the
//     balance. Package assign makes these decisions.
//   - Routes that share a Pool balance their total load. No route waits for the I/O of another route to do so.
//   - The leader stores topic settings and admin commands in the backend, where the workers read them.
//   - An error never stops a periodic job. It is logged and counted, and the job runs again.
//   - Read operations have no side effects.
//
// Each election creates a [Term], whose components do the leader's work. DESIGN.md lists them. All background work of a
// term is a [Job]. The jobs return before the term ends, and the term ends before Run returns. All other methods run on
// the caller's goroutine.
//
// The package accesses the workers through interfaces that it declares, and package reports implements them. No package
// in this directory may import the API, the configuration file, the wiring or the data path.
package controller
