// Package progress commits the progress of a route to a consumer group on the source cluster. Tools that show consumer
// lag, such as kafka-consumer-groups, Burrow and kminion, then show the lag of the mirror. The mirror never reads its
// position from this group.
//
// Every committed offset has a metadata string that identifies the route. The [Publisher] does not write to a group
// that has any other offset, or that a consumer has joined. A mistyped group name therefore cannot move the offsets of
// an application.
package progress
