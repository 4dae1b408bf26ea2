// Package budget shares a number of bytes between connections, some of which may be hostile.
//
// A semaphore is not enough for that. A client could reserve all bytes and then stop sending or reading, and one large
// reservation that waits would delay all small ones.
//
// Guarantees:
//   - The accounts of a pool never have more than their allowances plus the capacity of the pool. The bytes of an evicted
//     account count until it releases them.
//   - A reservation within the allowance never waits and takes no lock. An account within its allowance is never evicted.
//   - Large reservations leave an eighth of the pool to small ones, which can also pass them in the queue.
//   - While a reservation waits, the largest stalled accounts are evicted to free the bytes that it needs.
//
// Concurrency: one goroutine at a time may reserve from an account. Any goroutine may release. The package starts no
// goroutines.
package budget
