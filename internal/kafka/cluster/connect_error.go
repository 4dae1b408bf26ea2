package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
)

// DialError reports that the TCP connection or the TLS handshake to an address failed.
type DialError struct {
	Address string // host:port
	Err     error
}

// Error names the address, the cause and what to check.
func (e *DialError) Error() string { return "cannot connect to " + e.Address + ": " + e.Reason() }

// Unwrap returns the cause.
func (e *DialError) Unwrap() error { return e.Err }

// Reason returns the cause of the failure and advice on what to check. It omits the address, for callers that print the
// address themselves.
func (e *DialError) Reason() string {
	if dns, ok := errors.AsType[*net.DNSError](e.Err); ok {
		return "DNS lookup failed: " + dns.Err + " (check the bootstrap address and the broker's advertised.listeners)"
	}
	if certificate, ok := errors.AsType[*tls.CertificateVerificationError](e.Err); ok {
		return "cannot verify the broker's TLS certificate: " + certificate.Err.Error() +
			" (check tls.ca_file and tls.server_name)"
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

// explainConnect shortens an error from sarama.NewClient to a single cause. The original error lists one failure for
// each bootstrap address. errors.Is and errors.As still find all the failures.
func (c Config) explainConnect(err error) error {
	if failure, ok := errors.AsType[*AuthenticationError](err); ok {
		return &rewordedError{message: "cannot connect to " + strings.Join(c.Bootstrap, ",") + ": " + failure.Error(), err: err}
	}
	var cause error
	if broker, ok := errors.AsType[*BrokerError](err); ok {
		cause = broker
	} else if dial, ok := errors.AsType[*DialError](err); ok && Classify(dial) == Classify(err) {
		cause = dial
	} else {
		return fmt.Errorf("cannot connect: %w", err)
	}
	return &rewordedError{message: cause.Error() + OtherFailures(len(c.Bootstrap)-1), err: err}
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
