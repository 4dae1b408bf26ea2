// Package app builds, starts and stops a process of any program: `causeway run`, `causeway demo`, causeway-worker,
// causeway-controller and causeway-manager. It holds only wiring. docs/adr/020-one-runtime.md gives the reasons.
//
// Read run.go first. It lists the order in which a process and each of its routes start and stop. route.go builds the
// components of one route, and routes.go decides which routes run. A route has its own clients, store, events, metrics
// and API server, so the components handle one route only, and the failure of one route does not block another.
//
// Run owns all goroutines. The package must not import internal/ureplicator, which passes its backend and its REST API
// in a Program.
package app
