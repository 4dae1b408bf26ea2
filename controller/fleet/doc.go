// Package fleet connects the leading controller of a route to the route's workers.
//
// The leader polls every worker for the state of its partitions. The package combines these reports with the assignment
// and the measured lag into the status of the route. Load balancing, group sync, config sync, cutovers and offset
// translation read the same reports, and [New] builds these features from the configuration file.
//
// # Guarantees
//
//   - The report of a worker that has stopped responding is dropped, so a stale state is never shown as healthy.
//   - A route is reported as caught up only after the owners of its partitions have checked the target for lost records.
//   - A feature is off only if the configuration or a nil field of [Deps] says so.
//
// The reports have the types of the REST API, so this package is in a higher layer than the rest of the control plane.
package fleet
