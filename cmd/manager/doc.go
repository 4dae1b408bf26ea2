// Command manager replaces the manager of uReplicator's federated mode. It accepts that manager's options, serves its
// REST API and Causeway's API, and assigns the partitions of all routes to workers. Several managers can run at once:
// one is the leader, and the standbys forward requests to it.
//
// It is implemented in internal/ureplicator.
package main
