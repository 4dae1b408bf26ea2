package errclass

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"slices"
	"strings"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kerr"
)

// ErrSecurityRequired means that a listener is there, but that the client lacks the TLS or SASL settings for it.
var ErrSecurityRequired = errors.New("the listener requires TLS or SASL")

// Rejected reports whether a broker has responded, and a login, a certificate or an ACL has kept the client from using it.
// The cluster is then alive, and the fault is in the configuration. If err has the failures of several brokers, one such
// response is enough.
//
// A connection that is only accepted or closed is no response, because a load balancer does that for a lost cluster too. Nor
// is any failure of a proxy.
//
// A login that fails in the client, for example without a token, also counts: the broker has responded to SaslHandshake before.
func Rejected(err error) bool {
	if errors.Is(err, ErrLoginFailed) || errors.Is(err, ErrSecurityRequired) {
		return true
	}
	return anyCause(err, func(cause error) bool { return isCertificateFailure(cause) || isDenial(cause) })
}

// anyCause reports whether err or one of its causes matches. Unlike errors.As, it continues after the first error of a type.
// It omits the causes of a failed dial, which is how a proxy's failure appears, including that of the proxy's certificate.
func anyCause(err error, matches func(error) bool) bool {
	if matches(err) {
		return true
	}
	switch wrapper := err.(type) { //nolint:errorlint // this function walks the tree of errors
	case *net.OpError:
		return wrapper.Op != "dial" && anyCause(wrapper.Err, matches)
	case interface{ Unwrap() error }:
		return anyCause(wrapper.Unwrap(), matches)
	case interface{ Unwrap() []error }:
		return slices.ContainsFunc(wrapper.Unwrap(), func(cause error) bool { return anyCause(cause, matches) })
	}
	return false
}

// isCertificateFailure reports whether cause itself says that one side of a TLS connection does not accept the other.
func isCertificateFailure(cause error) bool {
	switch failure := cause.(type) { //nolint:errorlint // anyCause unwraps
	case *tls.CertificateVerificationError, x509.UnknownAuthorityError, x509.HostnameError, x509.CertificateInvalidError:
		return true
	case *net.OpError:
		// crypto/tls exports no type for a received alert. The list omits "internal error" and "unrecognized name", which an
		// ingress sends if it has no backend.
		rejections := []string{"certificate", "handshake failure", "access denied", "protocol version", "insufficient security"}
		return failure.Op == "remote error" && slices.ContainsFunc(rejections, func(alert string) bool {
			return strings.Contains(failure.Err.Error(), alert)
		})
	}
	return false
}

// isDenial reports whether cause itself is a Kafka error code for a failed authentication or authorization.
func isDenial(cause error) bool {
	class := Other
	switch code := cause.(type) { //nolint:errorlint // anyCause unwraps
	case sarama.KError:
		class = classOfCode(int16(code))
	case *kerr.Error:
		class = classOfCode(code.Code)
	}
	return class == Authentication || class == Authorization
}
