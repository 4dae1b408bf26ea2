// Package coordination defines how the controller and the workers of a route communicate. It also holds the backend
// on a kv.Store; the other backend is in internal/ureplicator/zookeeper. docs/adr/020-one-runtime.md gives the reasons.
//
//	controller ── Coordinator, Cluster ──► backend ◄── Member ── worker
//	                                          └───────► Handler ───┘
//
// The leading controller writes the desired assignment, the topic settings and the commands to a [Cluster]. The backend
// turns the assignment into transitions, calls each worker's [Handler], and reports the results in [State.Views].
// A [Coordinator] and a [Member] belong to one route. A process with several routes has several of them.
//
// Every backend guarantees the following, and package coordinationtest checks it:
//   - At most one controller leads. Its writes fail with route.ErrNotLeader after its term.
//   - When a partition moves, the old owner's transition to OFFLINE returns before the new owner's transition to
//     ONLINE starts, unless the old owner is lost. Exactly-once delivery does
//     not depend on this.
//   - A worker receives the topic settings before its first transition to ONLINE.
//   - A command stays pending until a worker completes it, a newer command replaces it, or its topic is dropped.
//   - Topics added by hand, exclusions, paused partitions, settings and commands survive a restart of all processes.
//
// # The backend on a kv.Store
//
// A process has one [Node] for each store. The nodes of a store join one [Group], which only proves that they are live.
// Each node describes itself in the store, and computes the roster from both: the list of live nodes and the leader.
// Everything else is in the store too, separately for each route ([RouteClient]). The leader
// writes the assignment. Each worker derives its own transitions from the assignment and from the states that the other
// workers report. docs/adr/028-kafka-backend.md gives the reasons, and docs/development/formats.md describes the records.
//
// While the store or the group is unreachable, a worker keeps mirroring its partitions, because two owners of a
// partition cannot store a record twice.
package coordination
