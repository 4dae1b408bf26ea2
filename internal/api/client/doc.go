// Package client calls the REST API of a running mirror.
//
// It does not follow redirects, so it sends the bearer token only to the configured address. It never logs credentials.
// Its error messages name the flags of the causeway program, which is its only user.
package client
