// Package zkconn secures connections to ZooKeeper: TLS, digest authentication, and the ACL of the nodes that Causeway
// creates. Every ZooKeeper client in this module dials through it.
//
// A Dialer authenticates each connection before the client library can send a request on it. This also holds after a
// reconnect and after a session expiry. A Tree finds and closes nodes that were created without authentication.
//
// No error and no log line of this package contains a password or its digest.
package zkconn
