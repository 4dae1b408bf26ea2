package cluster

import (
	"net"
	"strings"
)

// ProxyProblem is the kind of a ProxyError.
type ProxyProblem int8

// The problems, in the order in which a connection can meet them.
const (
	// ProxyUnreachable means that the TCP connection to the proxy failed.
	ProxyUnreachable ProxyProblem = iota
	// ProxyTLSFailed means that the TLS handshake with an https:// proxy failed.
	ProxyTLSFailed
	// ProxyInvalidResponse means that the peer closed the connection, or does not use the protocol of the URL's scheme.
	ProxyInvalidResponse
	// ProxyAuthenticationFailed means that the proxy rejected the credentials, or requires some.
	ProxyAuthenticationFailed
	// ProxyDenied means that the rules of the proxy do not allow the connection to the broker.
	ProxyDenied
	// ProxyCannotReachBroker means that the proxy works, but could not resolve the broker's name or connect to it.
	ProxyCannotReachBroker
	// ProxyTimedOut means that the proxy did not respond in time. A proxy responds only after it has connected to the
	// broker, so either of them can be the cause.
	ProxyTimedOut
)

// ProxyError reports that a proxy did not open a tunnel to a broker. It never contains the credentials or any text from
// the proxy's response, which can repeat them.
type ProxyError struct {
	Proxy   string // see Proxy.Name
	Problem ProxyProblem
	Err     error

	toRegistry bool // the tunnel was for the schema registry instead of a broker
}

// server names the other end of the tunnel.
func (e *ProxyError) server() string {
	if e.toRegistry {
		return "schema registry"
	}
	return "broker"
}

// Error returns the reason and the fix.
func (e *ProxyError) Error() string { return e.Reason() + " (" + e.Fix() + ")" }

// Unwrap returns the cause as a failed dial, so that every client treats it like a broker that refuses connections.
// franz-go retries with another broker only after such an error, and would otherwise fail its buffered records.
func (e *ProxyError) Unwrap() error { return &net.OpError{Op: "dial", Net: "tcp", Err: e.Err} }

// Reason says whether the proxy or the broker has failed, and why.
func (e *ProxyError) Reason() string {
	proxy := "proxy " + e.Proxy
	cause := strings.TrimPrefix(WithoutAddresses(e.Err), "tls: ")
	switch e.Problem {
	case ProxyUnreachable:
		return proxy + " is unreachable: " + cause
	case ProxyTLSFailed:
		return "the TLS handshake with " + proxy + " failed: " + cause
	case ProxyAuthenticationFailed:
		return "authentication with " + proxy + " failed: " + cause
	case ProxyDenied:
		return proxy + " does not allow connections to this " + e.server() + ": " + cause
	case ProxyCannotReachBroker:
		return proxy + " is reachable, but cannot connect to the " + e.server() + ": " + cause
	case ProxyTimedOut:
		return proxy + " accepted the connection, but did not open a tunnel to the " + e.server() + " in time"
	default:
		return proxy + " did not open a tunnel: " + cause
	}
}

// Fix says what the operator can do.
func (e *ProxyError) Fix() string {
	switch e.Problem {
	case ProxyUnreachable:
		return "check the host and port in the proxy URL, and that the proxy is running"
	case ProxyTLSFailed:
		return "the proxy needs a certificate for the host in its URL, from a CA of the system, of SSL_CERT_FILE or of " +
			"the cluster's tls.ca_file; use http:// if its port has no TLS"
	case ProxyAuthenticationFailed:
		return "set the user name and password in the proxy URL, percent-encoded; NTLM and Negotiate are not supported"
	case ProxyDenied:
		return "allow the " + e.server() + "'s host and port in the proxy's rules; Squid allows only the ports in SSL_ports"
	case ProxyCannotReachBroker:
		return "check that the " + e.server() + " is running, and that the proxy can resolve and reach its address"
	case ProxyTimedOut:
		return "check the firewall between the proxy and the " + e.server() +
			", the proxy's log, and the scheme of the proxy URL"
	default:
		return "check the scheme and port in the proxy URL, and the proxy's log"
	}
}
