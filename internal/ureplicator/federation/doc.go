// Package federation replaces uReplicator's federated mode with a deployment that has many routes
// (docs/adr/031-manager.md). causeway-manager, causeway-controller and causeway-worker use it when they are started
// with uReplicator's federated options.
//
// Each pipeline of uReplicator (@source@target) is one route that is added at run time. The route keeps its offsets
// where uReplicator does: in the ZooKeeper of the source cluster, under the group ureplicator-SOURCE-TARGET.
//
// # Guarantees
//
//   - uReplicator's Helix clusters are only read, so that uReplicator can be started again.
//   - No process starts while a process of uReplicator is live in the same deployment.
//   - Each topic of uReplicator is imported once. A topic that an operator deletes afterwards stays deleted. An
//     interrupted import is completed by the next leader.
//   - A pipeline is not imported if its offsets cannot be found.
package federation
