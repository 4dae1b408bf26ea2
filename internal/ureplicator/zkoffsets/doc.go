// Package zkoffsets stores checkpoints in ZooKeeper, compatibly with uReplicator. Each partition has two znodes. The
// offset znode is at uReplicator's path and holds the next source offset as a decimal number, which uReplicator's
// workers and operators can read and write. The checkpoint znode holds the full checkpoint.
//
// # Guarantees
//
//   - Both znodes are written in one transaction, and only if their versions have not changed.
//   - If another program writes the offset znode, that offset takes precedence and Load sets Checkpoint.Foreign. The
//     same applies to a uReplicator offset that has no checkpoint.
//   - A deleted checkpoint is an error. The partition is never treated as new.
//   - If ZooKeeper is unreachable or the chroot does not exist, operations fail with offsets.ErrUnavailable within a
//     bounded time. The store never appears empty for those reasons, and it never creates the chroot.
//   - An unreadable znode causes a *NodeError with its path, value and reason, for the affected partitions only.
//   - After a lost response, the znodes are read back, so the store's own write is not mistaken for a conflict.
//   - Every read is preceded by a sync, so a server that lags behind the ZooKeeper leader cannot return old data.
//
// Package zkconn provides the connection, and Close waits for its goroutines. Within this module, the package may
// import only offsets, route and internal packages. docs/development/formats.md describes the znodes.
package zkoffsets
