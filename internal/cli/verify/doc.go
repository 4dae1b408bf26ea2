// Package verify reads both clusters of a route and compares them record by record. It implements `causeway verify`.
//
// It decodes records with franz-go and not with the mirror's own decoder, so that a bug in the mirror cannot hide
// itself. It allows for retention and compaction, which run independently on the two clusters, and it reports a target
// topic that will delete data earlier than its source. The route's known gaps are listed. They are differences only
// if they change the latest value of a key in a compacted topic. The package writes nothing.
//
// A fan-in interleaves the records of several sources, and is reported as not compared. So is a topic with `loops: drop`.
// The lineage records on the target show the routes of all deployments.
package verify
