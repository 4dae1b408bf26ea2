// Package groups reads and commits the offsets of many consumer groups at once.
//
// A [Client] talks to all group coordinators in parallel, and reports errors per group. It uses package wire instead of
// the admin client, which sends one request at a time (docs/adr/022-group-sync.md).
//
// A broker that does not respond delays one call by the request timeout. After that, requests to the broker fail
// immediately until a background probe gets a response. Close waits for these probes.
//
// The same requests serve classic groups and groups of the consumer protocol (KIP-848).
package groups
