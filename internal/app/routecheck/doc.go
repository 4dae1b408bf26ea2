// Package routecheck keeps a process out of a cluster, or a state directory, that belongs to another route. It compares
// the configuration with the coordination.Route record at three points:
//
//   - before the process joins, with the Kafka cluster IDs that can be read within ProbeTimeout, so that the start does
//     not depend on Kafka. Only a controller with new bootstrap addresses waits for the IDs;
//   - when a cluster ID becomes readable later, and the process then leaves;
//   - before a worker creates a target topic or writes to it. Both IDs are known then, so this check is the guarantee.
//
// The first process that knows a value records it. A tree from an older release or from uReplicator has no record yet.
package routecheck
