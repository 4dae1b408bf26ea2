// Package controlplane connects the leading controller of a route to the route's workers.
//
// The leader polls every worker for its report. The package collects these reports, the assignment and the measured lag
// as the facts from which package status derives the verdict. Without a leader, the facts cover the worker of the own
// process. Load balancing, group sync, config sync, cutovers and offset translation read the same reports, and [New]
// builds these features from the configuration file.
//
// # Guarantees
//
//   - The report of a worker that has stopped responding is dropped, so a stale state is never shown as healthy.
//   - A feature is off only if the configuration or a nil field of [Deps] says so.
//
// This package implements interfaces of the REST API, so it is in a higher layer than the rest of the control plane.
package controlplane
