// Package destination decides which direction of a route runs a cutover request, or that none has to
// (docs/adr/039-one-route-with-a-history.md). It reads the directions only through Direction.Placement.
//
// A promote or a failover names the cluster that the clients will use. The inbound direction mirrors to that cluster,
// and the outbound direction mirrors from it; see move.go. A failback, an undo or a retirement applies to the direction
// that has promoted the topics, and a rebuild to the direction that mirrors them; see promoted.go and retire.go.
//
// # Guarantees
//
//   - A repeated request never moves a topic back.
//   - A topic is reported as being on the destination only if a leader has just said so, and no plan is moving it.
//   - A failover of topics that the inbound direction has is never refused because of the outbound direction, whose
//     state is on the lost cluster. It warns of the selected topics that may not be on the destination; see failover.go.
//
// The state can change after the decision, so the direction that gets the request selects the topics again.
package destination
