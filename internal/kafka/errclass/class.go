package errclass

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"syscall"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/kafka/auth"
)

// Class is a category of errors. The class of an error determines whether a retry can help.
type Class int8

// The classes. The zero value is Other.
const (
	// Other is any error that fits no other class. A retry may help.
	Other Class = iota
	// Unreachable means that no broker responded, or that the broker is no longer the leader, controller or
	// coordinator. The error is retriable.
	Unreachable
	// Authentication means that TLS or SASL authentication failed. A retry helps only after the certificates or
	// passwords have changed, or after the issuer of the tokens has recovered.
	Authentication
	// Authorization means that the principal lacks an ACL, which an operator must grant.
	Authorization
	// NotFound means that the topic or partition does not exist.
	NotFound
	// Exists means that the topic already exists.
	Exists
	// Invalid means that the request or the configuration is invalid. The error is not retriable.
	Invalid
)

// String returns the class in lower case, for logs and metrics.
func (c Class) String() string {
	names := [...]string{"other", "unreachable", "authentication", "authorization", "not_found", "exists", "invalid"}
	if c < 0 || int(c) >= len(names) {
		return "other"
	}
	return names[c]
}

// ErrUnsupported means that the brokers do not have a request, because of their Kafka version or because they are not
// Apache Kafka. For example, Kafka 0.10 has no DescribeConfigs.
var ErrUnsupported = errors.New("the broker does not support this request")

// DeniedOrUnsupported reports whether a missing ACL or an old broker has caused an error, so that a retry cannot help.
func DeniedOrUnsupported(err error) bool {
	return Of(err) == Authorization || errors.Is(err, ErrUnsupported)
}

// The error types of package cluster match these errors, which determine their class.
var (
	// ErrInvalidConfig has the class Invalid.
	ErrInvalidConfig = errors.New("invalid connection settings")
	// ErrLoginFailed has the class Authentication, unless the error also contains a Kafka error code.
	ErrLoginFailed = errors.New("SASL authentication failed")
)

// Of returns the class of an error from any of the Kafka clients. It returns Other for nil.
func Of(err error) Class {
	if err == nil {
		return Other
	}
	if errors.Is(err, ErrInvalidConfig) {
		return Invalid
	}
	if code, ok := Code(err); ok {
		return classOfCode(code)
	}

	switch {
	case isTLS(err), errors.Is(err, ErrLoginFailed), wraps[*auth.Error](err):
		return Authentication
	case wraps[sarama.ConfigurationError](err):
		return Invalid
	case isNetwork(err):
		return Unreachable
	}
	return Other
}

// wraps reports whether err is or wraps an error of type E.
func wraps[E error](err error) bool {
	_, found := errors.AsType[E](err)
	return found
}

// Code finds the Kafka error code in an error from sarama or from the data path's client.
func Code(err error) (int16, bool) {
	if saramaErr, ok := errors.AsType[sarama.KError](err); ok {
		return int16(saramaErr), true
	}
	if wireErr, ok := errors.AsType[*kerr.Error](err); ok {
		return wireErr.Code, true
	}
	// sarama wraps some codes in a way that only errors.Is can match.
	for code := int16(1); code <= MaxCode; code++ {
		if errors.Is(err, sarama.KError(code)) {
			return code, true
		}
	}
	return 0, false
}

// MaxCode is greater than every Kafka error code.
const MaxCode = 150

// classOfCode returns the class of a Kafka error code. Unlisted codes are Other.
func classOfCode(code int16) Class {
	switch sarama.KError(code) {
	case sarama.ErrBrokerNotAvailable, sarama.ErrLeaderNotAvailable, sarama.ErrNotLeaderForPartition,
		sarama.ErrRequestTimedOut,
		sarama.ErrNetworkException, sarama.ErrNotController, sarama.ErrConsumerCoordinatorNotAvailable,
		sarama.ErrReplicaNotAvailable,
		sarama.ErrListenerNotFound, sarama.ErrNotCoordinatorForConsumer, sarama.ErrOffsetsLoadInProgress:
		return Unreachable
	case sarama.ErrSASLAuthenticationFailed, sarama.ErrUnsupportedSASLMechanism, sarama.ErrIllegalSASLState:
		return Authentication
	case sarama.ErrTopicAuthorizationFailed, sarama.ErrGroupAuthorizationFailed, sarama.ErrClusterAuthorizationFailed,
		sarama.ErrTransactionalIDAuthorizationFailed, sarama.ErrDelegationTokenAuthorizationFailed,
		sarama.ErrSecurityDisabled:
		return Authorization
	case sarama.ErrUnknownTopicOrPartition, sarama.KError(unknownTopicID):
		return NotFound
	case sarama.ErrTopicAlreadyExists:
		return Exists
	case sarama.ErrInvalidTopic, sarama.ErrInvalidPartitions, sarama.ErrInvalidReplicationFactor,
		sarama.ErrInvalidReplicaAssignment,
		sarama.ErrInvalidConfig, sarama.ErrInvalidRequest, sarama.ErrUnsupportedVersion, sarama.ErrPolicyViolation,
		sarama.ErrUnsupportedForMessageFormat:
		return Invalid
	default:
		return Other
	}
}

// isTLS reports whether the client or the broker rejected the TLS handshake, as opposed to a network failure during the
// handshake.
func isTLS(err error) bool {
	if alert, ok := errors.AsType[*net.OpError](err); ok && (alert.Op == "remote error" || alert.Op == "local error") {
		return true
	}
	return anyCause(err, isCertificateFailure) || wraps[*tls.CertificateVerificationError](err) ||
		wraps[tls.RecordHeaderError](err)
}

// isNetwork reports whether err is a network error: a refused, reset or closed connection, a timeout or a DNS failure.
func isNetwork(err error) bool {
	for _, known := range []error{
		io.EOF, io.ErrUnexpectedEOF, net.ErrClosed, os.ErrDeadlineExceeded, context.DeadlineExceeded,
		syscall.ECONNRESET, syscall.EPIPE,
		sarama.ErrOutOfBrokers, sarama.ErrNotConnected, sarama.ErrClosedClient, sarama.ErrBrokerNotFound,
		sarama.ErrControllerNotAvailable,
	} {
		if errors.Is(err, known) {
			return true
		}
	}
	return wraps[net.Error](err)
}

// unknownTopicID is UNKNOWN_TOPIC_ID (KIP-516), which sarama has no name for.
const unknownTopicID = 100
