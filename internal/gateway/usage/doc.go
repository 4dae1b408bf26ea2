// Package usage records what the clients of a gateway do, so that the leader can predict what a switch means for them. It
// does no I/O.
//
// A [Ledger] belongs to one generation, and has a [Connection] for each client connection. The package guarantees the
// following:
//   - A topic, a group, a transactional ID or a producer ID is recorded only after a broker has allowed its use.
//   - No password or token is kept.
//   - The entries stay within a limit in bytes. Apart from them, an open connection needs less than 2 KiB.
//   - An entry is never evicted for a new one. A survey says so if an entry was not recorded.
//   - Closed connections expire only through [Ledger.Age], so the caller can keep them during an outage.
package usage
