// Command controller assigns the partitions of one route to workers. It serves Causeway's API and the REST API of
// uReplicator's controller. Several controllers can run at once: one is the leader, and the standbys forward requests
// to it.
//
// It accepts either a configuration file (--config FILE.yaml) or the options of uReplicator's controller, with one dash
// or two. It is implemented in internal/ureplicator.
package main
