// Package app builds, starts and stops a process of any program: `causeway run`, `causeway demo`, causeway-worker,
// causeway-controller and causeway-manager. It also opens the state of each target, and merges the lists of run-time
// routes. docs/adr/020-one-runtime.md and docs/adr/037-state-on-the-target.md give the reasons.
//
// Read run.go first. It lists the order in which a process and each of its routes start and stop. route.go builds the
// components of one route, and routes.go shows the parts that decide which routes run.
//
// A route has its own clients, store, events, metrics
// and API server, so the components handle one route only, and the failure of one route does not block another.
//
// Run owns all goroutines. The package must not import internal/ureplicator, which passes its backend and its REST API
// in a Program.
package app
