// Package zkbrokers discovers the brokers of a Kafka cluster from its ZooKeeper. It exists because uReplicator's
// options identify a cluster by its ZooKeeper address and not by its brokers. All other cluster metadata comes from the
// brokers.
//
// A lookup respects the caller's context and closes its connection before it returns.
package zkbrokers
