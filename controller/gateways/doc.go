// Package gateways keeps the registrations of a route's gateways and the directive that they follow, and predicts what
// a switch means for their clients (docs/adr/041-client-switch.md). Package cutover decides when the clients move.
//
// Each direction of a route stores one Record, and at most one direction owns the gateways. Every change is a
// compare-and-set of that record, so the following holds even while two controllers consider themselves the leader:
//
//   - A gateway gets its first directive from the write that registers it. A new gateway therefore waits while the
//     record is unreachable.
//   - A hold is either committed or aborted. It is committed only if every registered instance has confirmed it, or is
//     excluded with the consent of the operator (late.go).
//
// Reports are not trusted (docs/adr/049-gateways-are-not-trusted.md). contact.go limits them, registrar.go stores their
// registrations, and restore.go has the only way in which one can change the directive.
//
// Service serves the API, and Direction decides whether a gateway may register. Registry stores the record, and hold.go
// has its two-phase commit. Inspector reads the clusters for the checks. The functions in view.go, clients.go,
// checks.go, outcomes.go and switch.go do no I/O.
package gateways
