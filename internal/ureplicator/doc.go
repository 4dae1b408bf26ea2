// Package ureplicator implements the programs that replace uReplicator's: causeway-worker, causeway-controller and
// causeway-manager. It converts the command line to a configuration, and passes it to app.Run together with the ZooKeeper
// backend and uReplicator's REST API.
//
// This package and its subdirectories hold most of the code that exists only for uReplicator's users. README.md lists the
// parts that are elsewhere.
package ureplicator
