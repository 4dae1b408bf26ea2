// Package inventory lists what a failover would not cover. It starts from what the source has, and not from what the
// route syncs, so that a feature that is switched off cannot make a route ready.
//
// A [Job] runs on the leading controller. Each run reads both clusters (read.go), and uncovered.go turns the result into
// conditions without I/O. Package groupsync reports whether the selected groups resume exactly, and the workers report
// offsets that are no longer identical. An [AccessReader] predicts whether a cluster would accept a client.
//
// The package guarantees the following:
//   - It reports what is known to prevent a failback, without delaying a run (failback.go).
//   - It finds the partitions that cannot take writes within seconds, on both clusters and also if they are idle (writes.go).
//   - It changes nothing on either cluster. A new ACL or config of the source only makes its sync run at once.
//   - A run that cannot reach a broker keeps the previous result, which then expires.
//   - A part that a broker refuses to return is reported as inventory_incomplete, and never counts as covered.
//   - Access that cannot be read, or that Kafka's ACLs do not show, is reported as access_not_checked (other_access.go).
//   - No value of a connector config is part of a result (addresses.go).
//   - A feature that the source does not have, such as quotas, has no items.
package inventory
