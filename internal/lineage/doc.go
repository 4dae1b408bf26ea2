// Package lineage records where each target topic came from and whether it was promoted. From that, it detects
// replication loops, in which routes would copy the same records forever.
//
// For every topic that it writes, a route stores a lineage record on the target cluster. The lineage record is the
// metadata of a committed offset in the consumer group [Group]. It names the source topic and includes the lineage
// records of that source topic. A lineage record thus lists all routes that the topic's records have passed through. A
// loop of any length can therefore be detected on each cluster in the loop.
//
// When several routes form a loop, only the newest route rejects the topic. Routes that cannot read the lineage records
// on their source are not considered (see Detect). The other routes, and the other topics of that route, are not
// affected. docs/adr/012-lineage-records.md explains the design.
//
// Two opposite routes form no loop if both have `loops: drop`. They recognize each other's records by a header (see
// handler.Provenance), and do not need the lineage records for that.
//
// A lineage record also lists the promotions of its source topics. It is stored outside the state, so it still shows a
// promotion after the state was lost or restored from an older backup. Only the leader changes the promotions.
//
// Record, Hop and Detect do no I/O. Watch reads and writes through a Store and starts no goroutines. Checker
// runs the checks of a Watch in the background, so that partitions with a checkpoint do not wait for them. The package
// must not import the data path, wire, or any package that depends on them.
package lineage
