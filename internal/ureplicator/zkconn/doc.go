// Package zkconn is the ZooKeeper client of this module. Helix, the checkpoint store and broker discovery all use it,
// and no other package imports the client library.
//
// A Session connects to an ensemble and reconnects when the connection is lost. It applies the chroot, TLS, digest
// authentication and the ACL of new nodes. Its requests take a context and return this package's errors. It also
// reports why the ensemble is unreachable (ConnectionError) and for how long it has not responded (Silence).
//
// Every connection is authenticated before a request is sent on it, including after a reconnect or a session expiry. A
// Tree finds and secures nodes that were created without authentication. Errors and logs of this package never contain
// a password or its digest.
//
// DESIGN.md explains the design decisions.
package zkconn
