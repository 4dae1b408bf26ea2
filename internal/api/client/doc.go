// Package client calls the REST API of a running mirror.
//
// It never sends the bearer token to an address that has not proved that it has the same token, and it never logs
// credentials. Its error messages name the flags of the causeway program, which is its only user.
package client
