// Package copyscan finds the records on the standby of which the active cluster has no copy, before a rebuild deletes the
// topic (docs/adr/043-irreversible-changes.md).
//
// The known gaps cannot show that. A record can be on only one cluster without ever having been a gap, for example
// because of route.start, a filter or a shorter retention.
package copyscan
