// Package api serves HTTP: the REST API below /api/v1, health, metrics, and the web UI below /ui/. All other paths go to
// Deps.Fallback, which is uReplicator's REST API (package ureplicator).
//
// It promises JSON in snake_case, errors as {"code","message"}, lists as {"items","next"}, and that no request outlives the server: long
// polls and event streams end when Run's context ends.
// A standby controller forwards every request to the leader, except those for its own health, metrics and static files.
// Where a token is set nothing is changed without it, on any path; it is neither logged nor served, and it is sent only to a peer that
// passes PeerVerifier. Without a token, Run checks the Host header. However much comes at once, connections, requests
// and waits are bounded, and probes are answered.
//
// It sees the rest of the program through the interfaces Mirror, Events, Leadership and Admin, which it declares. Admin uses the
// types of package controller, so that no adapter is needed.
//
// Goroutines: Run owns the one that serves and the one that samples the history, and net/http those of the connections; all are gone when Run
// returns.
package api
