// Package clientswitch defines the messages with which a route's leader moves the clients of its gateways to the other
// cluster (docs/adr/041-client-switch.md).
//
// A gateway sends a Report, and the leader responds with a Directive. A switch is a two-phase commit. The leader stores a
// Hold, waits until every registered gateway has confirmed it, and then stores either the next Switch or the end of the
// hold. A gateway that has confirmed HoldAll forwards no write until it learns that result.
//
// No message has a broker address, because the credentials of clients pass through a gateway. The package does no I/O.
package clientswitch
