// Package routes runs all routes of a deployment in one process. docs/adr/029-many-routes.md gives the reasons for the
// design.
//
// A route comes from the configuration file, or from the catalog in the coordination backend. For each route, a Host
// builds one Instance: a controller, a worker or both, with their own store, events, metrics and API server. The
// components therefore handle one route only, and one route's failure does not block another route.
//
// The catalog holds only cluster names. Each process finds the addresses and credentials in its own configuration.
package routes
