// Package coordination defines how the controller and the workers of a route communicate. The backends implement
// its interfaces, and docs/adr/020-one-runtime.md gives the reasons.
//
//	controller ── Coordinator, Cluster ──► backend ◄── Member ── worker
//	                                          └───────► Handler ───┘
//
// The leading controller writes the desired assignment, the topic settings and the commands to a [Cluster]. The backend
// turns the assignment into transitions, calls each worker's [Handler], and reports the results in [State.Views].
// A [Coordinator] and a [Member] belong to one route. A process with several routes has several of them.
//
// Every backend guarantees the following, and package coordinationtest checks it:
//   - At most one controller leads. Its writes fail with control.ErrNotLeader after its term.
//   - When a partition moves, the old owner's transition to OFFLINE returns before the new owner's transition to
//     ONLINE starts, unless the old owner is lost. Exactly-once delivery does
//     not depend on this.
//   - A worker receives the topic settings before its first transition to ONLINE.
//   - A command stays pending until a worker completes it, a newer command replaces it, or its topic is dropped.
//   - Topics added by hand, exclusions, paused partitions, settings and commands survive a restart of all processes.
//
// To add a backend, implement Coordinator, Cluster, Member and Commands in a new subdirectory, call
// coordinationtest.Run from its tests, and construct it in internal/app.
package coordination
