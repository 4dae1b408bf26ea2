// Package api serves HTTP: the native REST API under /api/v1, health probes, metrics, and the web UI under /ui/. All
// other paths go to a Fallback handler, which is uReplicator's REST API (package ureplicator).
//
// Responses are JSON with snake_case names. An error is {"code","message"}, and a list is {"items","next"}. A standby
// controller forwards requests to the leader. If no leader responds, it serves the status, the partitions and the events
// that it sees itself, and marks them as partial. The package has no health rule: it displays the verdict of package status.
//
// If there are tokens, every command needs the operator role, on every path. A token is never logged or served, and is sent
// only to a peer that passes PeerVerifier. Without a token, the server checks the Host header to prevent DNS rebinding.
// Each role has its own limits on connections and requests, and a cutover has priority over readers.
//
// A process has one Server, and one RouteServer for each direction of a route. Each endpoint is declared once, as an
// operation in the file of its resource. That file also has the interface through which the handlers access the rest
// of the program. DESIGN.md shows the stages of a request.
//
// Server.Run serves HTTP, and RouteServer.Sample records the metric history. Long polls and event streams end when
// Run's context is canceled.
package api
