package cluster

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"syscall"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
)

// DialError reports that the TCP connection, the tunnel (see ProxyError) or the TLS handshake to an address failed.
type DialError struct {
	Address string // host:port
	Proxy   string // set if the TLS handshake failed inside a tunnel; see Proxy.Name
	Err     error
}

// Error names the address, the cause and what to check.
func (e *DialError) Error() string { return "cannot connect to " + e.Address + ": " + e.Reason() }

// Unwrap returns the cause.
func (e *DialError) Unwrap() error { return e.Err }

// Is matches errclass.ErrSecurityRequired if the connection was open, and a certificate file or key file was unusable.
func (e *DialError) Is(target error) bool {
	_, ofProxy := errors.AsType[*ProxyError](e.Err)
	return target == errclass.ErrSecurityRequired && !ofProxy && errors.Is(e.Err, errclass.ErrInvalidConfig)
}

// Reason returns the cause of the failure and advice on what to check. It omits the address, for callers that print the
// address themselves.
func (e *DialError) Reason() string {
	if tunnel, ok := errors.AsType[*ProxyError](e.Err); ok {
		return tunnel.Error()
	}
	if dns, ok := errors.AsType[*net.DNSError](e.Err); ok {
		return "DNS lookup failed: " + dns.Err + " (check the bootstrap address and the broker's advertised.listeners)"
	}
	if certificate, ok := errors.AsType[*tls.CertificateVerificationError](e.Err); ok {
		advice := "check tls.ca_file and tls.server_name"
		if e.Proxy != "" {
			advice += ", and that proxy " + e.Proxy + " does not intercept TLS"
		}
		return "cannot verify the broker's TLS certificate: " + certificate.Err.Error() + " (" + advice + ")"
	}
	switch {
	case errors.Is(e.Err, syscall.ECONNREFUSED):
		return "connection refused (check the address and that the broker is running)"
	case errors.Is(e.Err, context.DeadlineExceeded), errors.Is(e.Err, os.ErrDeadlineExceeded):
		return "connection timed out (check the address, firewall rules and that the broker is running)"
	case errors.Is(e.Err, syscall.EHOSTUNREACH), errors.Is(e.Err, syscall.ENETUNREACH):
		return WithoutAddresses(e.Err) + " (check the address and the network route to the broker)"
	}
	return WithoutAddresses(e.Err)
}

// WithoutAddresses returns the message of err without the socket addresses and the system call that package net adds.
// For example, "read tcp A->B: read: connection reset by peer" becomes "connection reset by peer".
func WithoutAddresses(err error) string {
	socket, ok := errors.AsType[*net.OpError](err)
	if !ok || socket.Addr == nil { // TLS alerts have no address
		return err.Error()
	}
	cause := socket.Err
	if call, ok := errors.AsType[*os.SyscallError](cause); ok {
		cause = call.Err
	}
	return strings.Replace(err.Error(), socket.Error(), cause.Error(), 1)
}

// OtherFailures returns a note that other broker addresses failed too. The note is appended to an error message that
// describes only one failure.
func OtherFailures(others int) string {
	switch {
	case others <= 0:
		return ""
	case others == 1:
		return "; 1 other address also failed"
	}
	return fmt.Sprintf("; %d other addresses also failed", others)
}

// Stage is how far a connection had progressed when it failed. A broker closes a connection without an error response
// when the client's security settings do not match the listener, so the stage is the main evidence for the cause.
type Stage int32

// The stages, in order.
const (
	StageTLSHandshake Stage = iota
	StageAPIVersions        // the peer has not sent a response yet
	StageFirstRequest       // the peer has responded to ApiVersions only, which needs no authentication
	StageEstablished
)

// DisconnectCause is the likely reason why a peer closed a connection, and the settings to check.
type DisconnectCause string

// The causes.
const (
	CauseUnknown DisconnectCause = "the broker closed the connection; " +
		"a broker restart, a network failure or an idle timeout is the likely cause"
	CauseListenerWithoutTLS DisconnectCause = "the TLS handshake failed; " +
		"the listener probably does not use TLS (remove the tls settings or use the TLS " +
		"port), or the broker is restarting"
	CauseTLSRequired DisconnectCause = "the listener uses TLS, " +
		"but TLS is not enabled for this cluster (set tls.enabled or use the plaintext port)"
	CauseClientCertificateRequired DisconnectCause = "the broker closed the TLS connection; " +
		"the listener probably requires a client certificate (set " +
		"tls.cert_file and tls.key_file)"
	CauseClientCertificateRejected DisconnectCause = "the broker rejected the client certificate (check its expiry " +
		"and the broker's truststore)"
	CauseSASLRequired DisconnectCause = "the broker closed the connection at the first request that " +
		"needs authentication; the listener probably " +
		"requires SASL (set sasl.mechanism)"
	CauseNotKafka DisconnectCause = "the response is not a Kafka response; " +
		"the port probably belongs to another service (check the address)"
	CauseNoResponse DisconnectCause = "the peer closed the connection before its first response; " +
		"the broker is restarting, the listener " +
		"requires TLS, the port is not a Kafka listener, or the broker is older than Kafka 0.10, which is unsupported"
)

// String returns the description of the cause.
func (c DisconnectCause) String() string { return string(c) }

// DisconnectError reports that the peer closed the connection or used an unexpected protocol.
type DisconnectError struct {
	Cause DisconnectCause
	Proxy string // set if a proxy may have closed the connection instead; see Proxy.Name
	Err   error
}

// Error describes the likely cause. It omits the underlying error if that is only an EOF.
func (e *DisconnectError) Error() string {
	cause := e.Cause.String()
	if e.Proxy != "" {
		cause += "; or proxy " + e.Proxy + " closed the tunnel"
	}
	if errors.Is(e.Err, io.EOF) || errors.Is(e.Err, io.ErrUnexpectedEOF) {
		return cause
	}
	return cause + ": " + e.Err.Error()
}

// Unwrap returns the underlying error.
func (e *DisconnectError) Unwrap() error { return e.Err }

// Is matches errclass.ErrSecurityRequired if the peer has sent a TLS alert or an ApiVersions response before it disconnected.
// The other causes are guesses from a closed connection.
func (e *DisconnectError) Is(target error) bool {
	return target == errclass.ErrSecurityRequired && (e.Cause == CauseTLSRequired || e.Cause == CauseSASLRequired)
}

// ExplainDisconnect returns a *DisconnectError if err shows that the peer closed the connection. It returns any other
// err unchanged, such as a timeout or a close by this process.
func (c Config) ExplainDisconnect(stage Stage, err error) error {
	if _, explained := errors.AsType[*DisconnectError](err); explained {
		return err
	}
	alert, ok := errors.AsType[*net.OpError](err)
	certificateAlert := ok && alert.Op == "remote error" && strings.Contains(alert.Err.Error(), "certificate")
	closed := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) ||
		errors.Is(err, syscall.EPIPE)
	_, notTLS := errors.AsType[tls.RecordHeaderError](err)

	cause := CauseUnknown
	switch {
	case certificateAlert && c.TLS.HasClientCertificate():
		cause = CauseClientCertificateRejected
	case certificateAlert:
		cause = CauseClientCertificateRequired
	case notTLS: // the peer responded to the handshake with something other than a TLS record
		cause = CauseListenerWithoutTLS
	case !closed:
		return err
	case stage == StageTLSHandshake:
		cause = CauseListenerWithoutTLS
	case stage == StageAPIVersions && c.TLS.On() && !c.TLS.HasClientCertificate():
		// With TLS 1.3 the client completes the handshake before the broker checks the client certificate.
		cause = CauseClientCertificateRequired
	case stage == StageAPIVersions:
		cause = CauseNoResponse
	case stage == StageFirstRequest && c.SASL.Mechanism == "":
		cause = CauseSASLRequired
	}
	explained := &DisconnectError{Cause: cause, Err: err}
	if closed {
		explained.Proxy = c.Proxy.Name()
	}
	return explained
}

// FirstBytesCause examines the first bytes received on a connection, which should start an ApiVersions response. It
// detects a peer that requires TLS or is not a Kafka broker. Otherwise it returns CauseUnknown.
func FirstBytesCause(received []byte) DisconnectCause {
	const (
		tlsAlert         = 0x15
		tlsMajorVersion  = 0x03
		maxResponseBytes = 1 << 24 // a larger response size is probably ASCII text from a server that is not Kafka
	)
	switch {
	case len(received) >= 2 && received[0] == tlsAlert && received[1] == tlsMajorVersion:
		return CauseTLSRequired
	case len(received) >= 4 && binary.BigEndian.Uint32(received) > maxResponseBytes:
		return CauseNotKafka
	}
	return CauseUnknown
}

// ExplainGroupError adds the usual causes and their remedies to COORDINATOR_NOT_AVAILABLE in the response to a request
// for a group. Only the brokers' logs have the actual cause. It returns any other err, including nil, unchanged.
func ExplainGroupError(err error) error {
	if !errors.Is(err, kerr.CoordinatorNotAvailable) {
		return err
	}
	return fmt.Errorf("the cluster has no group coordinator for the group; "+
		"if topic __consumer_offsets is missing, start more "+
		"brokers or lower offsets.topic.replication.factor, "+
		"and otherwise restore its offline or under-replicated partitions: %w", err)
}

// BrokerError is a failure of a Dialer's connection to one address.
type BrokerError struct {
	Address string
	Err     error
}

// Error names the address.
func (e *BrokerError) Error() string {
	return fmt.Sprintf("broker %s: %s", e.Address, WithoutAddresses(e.Err))
}

// Unwrap returns the cause.
func (e *BrokerError) Unwrap() error { return e.Err }
