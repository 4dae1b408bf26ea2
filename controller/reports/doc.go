// Package reports polls the workers of a route, and holds their latest reports. The status, load balancing, group sync,
// config sync, cutovers and offset translation all read the same reports.
//
// It guarantees the following:
//   - The report of a worker that has stopped responding is dropped, so a stale state is never shown as healthy.
//   - The worker in the controller's process is read on demand, and never over the network.
//   - A [Snapshot] is immutable, and reading one does no I/O.
//
// The package does not know the REST API. The caller of [NewPoller] supplies a [Client] for each worker.
package reports
