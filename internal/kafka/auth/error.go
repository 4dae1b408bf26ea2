package auth

import (
	"errors"
	"net/url"
	"strings"

	"github.com/causeway-mirror/causeway/internal/redact"
)

// Problem is the kind of an Error.
type Problem int8

// The problems.
const (
	// Denied means that the issuer responded, but did not issue a credential.
	Denied Problem = iota
	// IssuerUnavailable means that the issuer did not respond, or responded with a server error.
	IssuerUnavailable
	// NoCredentials means that a key, keytab or cloud identity is missing or unusable.
	NoCredentials
	// UnknownPrincipal means that the KDC does not know the client's principal.
	UnknownPrincipal
	// UnknownService means that the KDC does not know the broker's principal.
	UnknownService
	// WrongKey means that the keytab does not contain the principal's current key.
	WrongKey
	// ClockSkew means that the clocks of this host and of the issuer differ too much.
	ClockSkew
)

// Error reports that no credential is available. It does not wrap its cause, because callers would mistake a network
// error of the issuer for a network error of the broker.
type Error struct {
	Problem Problem
	// Reason says what failed and why, and Fix says what the operator can do.
	Reason, Fix string
}

// Error returns the reason and the fix.
func (e *Error) Error() string { return e.Reason + " (" + e.Fix + ")" }

const fixClock = "synchronize the clock of this host, for example with NTP"

// describe returns the message of a library's error as one line. It omits the URL that net/http adds, because the URL
// may contain a password.
func describe(err error) string {
	if wrapped, ok := errors.AsType[*url.Error](err); ok {
		err = wrapped.Err
	}
	return redact.Text(strings.Join(strings.Fields(err.Error()), " "))
}
