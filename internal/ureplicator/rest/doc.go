// Package rest serves the REST APIs of uReplicator's controller, worker and manager. Clients parse their paths,
// status codes, content types and texts, so all of these are reproduced exactly, including the spelling mistakes.
//
// The handlers are the Fallback of package api, which checks the token, and forwards a request to the leader.
package rest
