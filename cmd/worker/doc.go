// Command worker mirrors the partitions that a controller assigns to it. It works with Causeway's controller and with
// uReplicator's.
//
// It accepts either a configuration file (--config FILE.yaml) or the options and properties files of uReplicator's
// worker, with one dash or two. It is implemented in internal/ureplicator.
package main
