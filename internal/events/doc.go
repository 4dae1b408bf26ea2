// Package events records the events of a route that an operator needs to know about. Each event has a type, and is
// logged, counted in metrics and kept in memory for the API.
//
// Event IDs always increase, even across restarts, because they start at the current time in microseconds. Each event
// is logged and counted exactly once. Error events are also persisted by Flush, which must be called before a
// checkpoint is committed.
//
// Callers of Await wait in a purgatory, like delayed requests in a Kafka broker. The purgatory runs the package's only
// goroutine, and only while a caller is waiting. A History adds the events that other processes have stored.
package events
