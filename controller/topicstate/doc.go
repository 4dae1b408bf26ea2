// Package topicstate stores one record for each topic of a route: which cluster is active, the phase, and a generation.
// state.go has all states and transitions. docs/adr/039-one-route-with-a-history.md gives the reasons.
//
// Each direction keeps its copy of the records in its own state, so a failover needs only its target. In a copy, "source"
// and "target" are the clusters of that direction. A failback changes both copies. Any other transition may change only
// one, and Newest then decides.
//
// Only a stored plan, discovery or an operator's command makes a transition. A topic that the forward direction has
// mirrored since its discovery needs no stored record, so copying never waits for this package.
//
// The rows are in the checkpoint store, so they are lost or migrated only together with the checkpoints.
// docs/development/formats.md describes the stored format.
package topicstate
