// Package helix implements the Apache Helix protocol on ZooKeeper. It provides Helix records, sessions and three roles:
// [Participant], [Controller] and [Admin]. It supports the OnlineOffline state model in CUSTOMIZED mode
// and can share a cluster with Java processes of any Helix version.
//
// The package owns the paths and records under a cluster's root znode. Package zkconn provides the connection.
//
// # Guarantees
//
//   - Java Helix can read everything that this package writes. Maps are never null, every record has an ID that equals
//     its znode name, and session IDs are lower-case hexadecimal.
//   - Malformed, unknown or partly deleted records are logged once and skipped.
//   - Every write belongs to one ZooKeeper session. A [Session] is never replaced by a new one: after it expires, all
//     its requests fail with [ErrExpired].
//   - A participant never takes the name of a live instance. It runs the transitions of a partition one at a time, and
//     reports a state only after the handler has reached it.
//   - A controller cannot write after another controller has been elected. It evaluates only the resources that
//     changed. It brings a partition ONLINE on its new owner only after the old owner is OFFLINE and the message
//     for that transition has been deleted.
//
// # Concurrency
//
// Close waits for the goroutines of a Session. The goroutines of a Participant or Controller exit before its Run
// method returns.
//
// This package may import only two kinds of Causeway packages: internal packages and package route.
package helix
