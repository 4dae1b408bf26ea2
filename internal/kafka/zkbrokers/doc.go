// Package zkbrokers finds a Kafka cluster's brokers in its ZooKeeper, for whoever was only told of that: uReplicator's options name the
// ZooKeeper of a cluster and not its brokers. Everything else about a cluster is asked of its brokers.
//
// It promises an answer or an error within the caller's context, and leaves no connection behind.
package zkbrokers
