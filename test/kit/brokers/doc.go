// Package brokers presents a simulated Kafka cluster with one broker as three brokers, which can fail separately.
//
// The backend, such as kfake, keeps the only copy of the records, groups and configs. This package adds a model of the
// control plane in front of it, on the network of package simulation:
//
//   - Each partition has replicas on the brokers 0, 1 and 2. Its ISR has the replicas that are registered, and the first of them
//     is the leader. Other brokers respond with NOT_LEADER_OR_FOLLOWER. CreateTopics rejects more replicas than registered brokers,
//     unless it has an explicit assignment. That is the behavior of the ZooKeeper mode.
//   - Each group and each transactional ID has a coordinator. Other brokers respond with NOT_COORDINATOR, and do not list it.
//   - A killed or frozen broker stays registered for SessionTimeout. During that time it remains the leader and the coordinator,
//     and writes wait for it if it is in the ISR.
//   - A new coordinator responds with COORDINATOR_LOAD_IN_PROGRESS for LoadTime. In the first half of that time, ListGroups and
//     ListTransactions omit the moved entries without an error, as a broker does before it learns of its election.
//     The members of a group do not expire while the group has no working coordinator.
//   - Below min.insync.replicas, a write with acks=all gets NOT_ENOUGH_REPLICAS, and a write to a coordinator gets
//     COORDINATOR_NOT_AVAILABLE. As in Kafka 4, the minimum is at most the replication factor (KIP-966).
//
// No fault affects the host simulation.Apps. It always sees three working brokers, so that a test can read the cluster.
// A client that must see the faults needs another host.
//
// # Differences from Kafka
//
// No replica lags, so no election loses a record, and a restored broker leads its partitions again at once. A write that times
// out is never appended. There are no fetch sessions and no reassignments. Every broker accepts admin requests and reports all
// logs in DescribeLogDirs. CreatePartitions ignores the number of registered brokers. Only members with the classic group
// protocol outlast the loss of their coordinator.
package brokers
