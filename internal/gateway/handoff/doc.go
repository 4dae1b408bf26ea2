// Package handoff decides how a gateway ends the group memberships and the transactions of a client before a switch.
//
// Its types follow the requests and responses of one connection. A client uses one connection for the JoinGroup and
// SyncGroup requests of a member, and one for its transaction coordinator, but these connections can use different
// gateways. The leader therefore combines the results (see package clientswitch).
//
// The package does no I/O and reads no clock. Its types are not safe for concurrent use.
package handoff
