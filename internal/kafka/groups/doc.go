// Package groups sends all requests that read or commit the offsets of consumer groups.
//
// [Client.List], [Client.Fetch] and [Client.Commit] serve group sync. They talk to all group coordinators in parallel,
// and report errors per group (docs/adr/022-group-sync.md). The other methods access one group: the progress group, the
// lineage records or the progress of a dead-letter replay. They wait a few seconds for a coordinator that is moving.
//
// A listing of groups or transactions has an error unless it is known to be complete; coordinators.go has the rule.
// [Client.Describe] needs no listing, because it asks the coordinator of each group.
//
// Each call has its own connection to a coordinator, which later calls reuse. A slow call therefore does not delay
// the lineage records, for which starting partitions wait. Group sync has its own Client, with a shorter timeout.
//
// A broker that does not respond delays one call by the request timeout. After that, requests to the broker fail
// immediately until a background probe gets a response. Close waits for these probes.
//
// The same methods serve classic groups, and groups of the consumer protocol (KIP-848) and of the streams protocol
// (KIP-1071). Share groups (KIP-932) have members too, but no committed offsets.
package groups
