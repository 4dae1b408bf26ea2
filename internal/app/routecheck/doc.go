// Package routecheck prevents a process from using a cluster, or a state directory, that belongs to another route. It
// compares the configuration with the stored coordination.Route record at three points:
//
//   - Before the process joins. This check uses only the Kafka cluster IDs that can be read within ProbeTimeout, so
//     that startup does not depend on Kafka. Only a controller whose bootstrap addresses have changed waits for the
//     IDs.
//   - When a cluster ID becomes readable later. If the ID differs from the record, the process leaves the cluster.
//   - Before a worker creates a target topic or writes to it. Both cluster IDs are known at that point, so this check
//     guarantees that no records are copied for the wrong route.
//
// Each value of the route record is stored by the first process that knows the value. A ZooKeeper tree that was created
// by an older release or by uReplicator has no route record yet.
package routecheck
