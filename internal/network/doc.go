// Package network provides admission control and framing for servers: connection quotas, limits on concurrent requests,
// and reading length-prefixed frames from untrusted peers. For clients, [Monitor] detects connections that have died
// without a reset.
//
// Guarantees:
//   - A Limiter keeps the connections within the per-address quota and the total quota. A ReservingListener keeps those
//     without a reservation within the total quota. Both evict a connection to admit a new one.
//   - Each connection releases its quota exactly once.
//   - The memory for a frame grows with the bytes received, not with the size that the peer declares.
//   - After Frames.Stop, a partly received frame can still be read to its end.
//
// The package knows nothing about the protocol inside the frames. The server reports which connections it has served,
// and decides what counts as a request (Pool, Window).
//
// Concurrency: Serve starts one goroutine per connection and waits for all of them. A Monitor has one goroutine per
// address, which ends shortly after the last connection to that address is closed.
//
// This package must not import wire, cluster or helix.
package network
