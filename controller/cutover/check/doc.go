// Package check decides whether a cutover is safe.
//
// Each check is a pure function from an observation to facts. It does no I/O, reads no clock, and changes none of its
// arguments. It never decides what a fact does to a plan: internal/status/effects.txt has the effects.
//
// The status, the dry run and the steps call the same checks. Package gateways has the checks
// of a gateway's clients.
//
// If a fact delays a topic, the caller gives the later checks an observation without that topic. Their facts
// would only be consequences, and would keep all topics waiting.
//
// # When the standby is equivalent
//
// An application that moves to the standby must find the following. Each item names the check that decides, and the
// source of its evidence.
//
//   - Every topic that the route's patterns match: [Limits], from the conditions of discovery.
//   - Every record that the active cluster still has: [Drained] compares the checkpoints with the log end offsets.
//     [Gaps] and [LogStarts] report the earlier differences that package gaps has found. [RebuildsComplete] reports
//     a copy that was deleted on purpose.
//   - Each key in the partition that its producer will choose: [SamePartitions], from both partition counts.
//   - As many replicas of each partition: [SameDurability], from both replication factors.
//   - The same latest value for each key of a compacted topic: [Keys], from the verdicts of package keys.
//   - Each group at its next record: [Groups], or [LastKnownGroups] in a failover, from groupsync.Group.Risks.
//   - Each group on only one cluster: [OneCluster], from groupsync.OverlapFinder.
//   - Its ACLs, users and configs: [Limits], from the conditions of package inventory.
//
// No check knows a schema registry. Its topic is compared like any other, if the route mirrors it.
package check
