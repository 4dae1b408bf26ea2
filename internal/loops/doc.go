// Package loops detects replication loops, in which routes would copy the same records forever.
//
// For every topic that it writes, a route stores a loop marker on the target cluster. The loop marker is the metadata
// of a committed offset in the consumer group [Group]. It names the source of the topic and includes the loop markers
// of that source topic. The loop markers of a cluster thus show every chain of routes by which its topics were copied
// there, and a loop of any length is visible from each of its clusters.
//
// Exactly one route of a loop rejects the topic: the newest of the routes that can read the loop markers on their
// source (see Detect). The other routes, and the other topics of that route, are not affected.
// docs/adr/012-loop-markers.md explains the design.
//
// With `loops: drop`, a route omits the batches that another route has copied from its target, and recognizes them by
// producer ID. Each producer ID is also stored in its own consumer group (claim.go), so that no worker can overwrite
// an ID that another worker has stored.
//
// Marker, Hop and Detect do no I/O. Watch reads and writes through a MarkerStore and starts no goroutines. The package
// must not import the data path, wire, or any package that depends on them.
package loops
