// Package proxytest runs forward proxies, through which a client reaches the brokers of a cluster that has the key proxy.
// To inject network faults, use kafkatest.Proxy instead.
//
// Start runs an HTTP CONNECT proxy inside the test process, and Script a server with fixed responses. StartTinyproxy and
// StartMicroSocks run real proxies from Debian's packages. All of them stop when the test ends.
package proxytest
