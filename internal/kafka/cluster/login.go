package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/causeway-mirror/causeway/internal/kafka/auth"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
)

// The supported SASL mechanisms.
const (
	MechanismPlain    = "PLAIN"
	MechanismScram256 = "SCRAM-SHA-256"
	MechanismScram512 = "SCRAM-SHA-512"
	MechanismOAuth    = "OAUTHBEARER"
	MechanismKerberos = "GSSAPI"
	// MechanismMSK is sent as OAUTHBEARER. The IAM listener of Amazon MSK accepts both.
	MechanismMSK = "AWS_MSK_IAM"

	// MechanismHint is the hint of an error about sasl.mechanism.
	MechanismHint = "use PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER, GSSAPI or AWS_MSK_IAM"
)

// Mechanism is a SASL mechanism that learns when a broker has rejected its credentials.
type Mechanism interface {
	sasl.Mechanism
	Rejected()
}

// uncached is a mechanism that reads its credentials for each connection.
type uncached struct{ sasl.Mechanism }

// Rejected implements Mechanism. There is no cached credential to renew.
func (uncached) Rejected() {}

// sharedLogin holds the mechanism of a Config and of its copies, so that their clients share tokens and tickets.
type sharedLogin struct {
	once      sync.Once
	mechanism Mechanism
	err       error
}

// WithSharedLogin returns a Config whose copies all use one mechanism. Do not change its SASL settings afterwards.
func (c Config) WithSharedLogin() Config {
	if c.login == nil && c.SASL.Mechanism != "" {
		c.login = &sharedLogin{}
	}
	return c
}

// Mechanism returns the SASL mechanism, or nil if SASL is disabled. The mechanism reads password and token files for
// each connection. Reuse it for all connections of a client, because it caches tokens and tickets.
func (c Config) Mechanism() (Mechanism, error) {
	if c.login == nil {
		return c.newMechanism()
	}
	c.login.once.Do(func() { c.login.mechanism, c.login.err = c.newMechanism() })
	return c.login.mechanism, c.login.err
}

func (c Config) newMechanism() (Mechanism, error) {
	login := c.SASL
	switch strings.ToUpper(login.Mechanism) {
	case "":
		return nil, nil //nolint:nilnil // nil means no SASL, as documented
	case MechanismPlain:
		return uncached{plain.Plain(func(context.Context) (plain.Auth, error) {
			password, err := login.Password.orFile(login.PasswordFile)
			return plain.Auth{User: login.Username, Pass: password}, err
		})}, nil
	case MechanismScram256:
		return uncached{scram.Sha256(login.scram)}, nil
	case MechanismScram512:
		return uncached{scram.Sha512(login.scram)}, nil
	case MechanismOAuth, MechanismMSK:
		return bearer{TokenSource: c.tokenSource(), extensions: login.Extensions}, nil
	case MechanismKerberos:
		return login.kerberos().Mechanism(), nil
	default:
		return nil, c.withUserKey(UnknownMechanism(login.Mechanism))
	}
}

// scram returns the SCRAM credentials for one connection.
func (s SASL) scram(context.Context) (scram.Auth, error) {
	password, err := s.Password.orFile(s.PasswordFile)
	return scram.Auth{User: s.Username, Pass: password, IsToken: s.DelegationToken}, err
}

func (s SASL) kerberos() auth.Kerberos {
	return auth.Kerberos{
		Principal:   s.Principal,
		Keytab:      s.KeytabFile,
		ServiceName: s.ServiceName,
		ConfigFile:  s.Krb5ConfigFile,
	}
}

// bearer is the OAUTHBEARER mechanism (RFC 7628).
type bearer struct {
	auth.TokenSource
	extensions map[string]string
}

// Name implements sasl.Mechanism.
func (bearer) Name() string { return MechanismOAuth }

// Authenticate implements sasl.Mechanism.
func (b bearer) Authenticate(ctx context.Context, address string) (sasl.Session, []byte, error) {
	token, err := b.Token(ctx)
	if err != nil {
		return nil, nil, err
	}
	_, first, err := oauth.Auth{Token: token, Extensions: b.extensions}.AsMechanism().Authenticate(ctx, address)
	return &bearerSession{}, first, err
}

// bearerSession is one OAUTHBEARER exchange after the token was sent.
type bearerSession struct{ rejected bool }

// Challenge acknowledges a rejection (RFC 7628 §3.2.3). Only then does the broker send its error code and the reason.
func (s *bearerSession) Challenge(challenge []byte) (done bool, response []byte, err error) {
	switch {
	case s.rejected:
		return false, nil, errors.New("the broker rejected the token without an error code")
	case len(challenge) == 0:
		return true, nil, nil
	}
	s.rejected = true
	return false, []byte{1}, nil
}

// UnknownMechanism returns the error for an unsupported SASL mechanism.
func UnknownMechanism(name string) *ConfigError {
	return &ConfigError{
		Key:    "sasl.mechanism",
		Value:  name,
		Reason: "this mechanism is not supported",
		Hint:   MechanismHint,
	}
}

var errExchange = errors.New("the broker ended the SASL exchange before it was complete")

// Login is the SASL exchange on one connection. Package wire and Dialer both use it.
type Login struct {
	SASL      SASL
	Mechanism Mechanism
	Address   string // of the broker, as host:port
	// MaxVersion returns the highest usable version of a request, or -1 if the broker does not support the request.
	MaxVersion func(key int16) int16
	// Call sends a request with the version that is set in it, and returns the response.
	Call func(ctx context.Context, req kmsg.Request) (kmsg.Response, error)
}

// Run authenticates the connection. It returns the lifetime of the SASL session, or 0 if the session does not expire
// (KIP-368). If the login is rejected, the error is an *AuthenticationError.
func (l Login) Run(ctx context.Context) (lifetime time.Duration, err error) {
	if err := l.handshake(ctx); err != nil {
		return 0, err
	}
	exchange, out, err := l.Mechanism.Authenticate(ctx, l.Address)
	if err != nil {
		return 0, l.failure(err, nil)
	}

	for done := false; !done || len(out) > 0; {
		r, err := l.Call(ctx, &kmsg.SASLAuthenticateRequest{
			Version:       l.MaxVersion(kmsg.SASLAuthenticate.Int16()),
			SASLAuthBytes: out,
		})
		if err != nil {
			return 0, err
		}

		resp, ok := r.(*kmsg.SASLAuthenticateResponse)
		if !ok {
			panic("BUG: unexpected response type for SaslAuthenticate")
		}
		if err = kerr.ErrorForCode(resp.ErrorCode); err != nil {
			return 0, l.failure(err, resp.ErrorMessage)
		}

		lifetime = time.Duration(resp.SessionLifetimeMillis) * time.Millisecond
		if done {
			break // the mechanism has sent its final message
		}
		if done, out, err = exchange.Challenge(resp.SASLAuthBytes); err != nil {
			return 0, l.failure(err, nil)
		}
		if !done && len(out) == 0 {
			return 0, l.failure(errExchange, nil)
		}
	}
	return lifetime, nil
}

// handshake selects the mechanism.
func (l Login) handshake(ctx context.Context) error {
	req := &kmsg.SASLHandshakeRequest{Version: l.MaxVersion(kmsg.SASLHandshake.Int16()), Mechanism: l.Mechanism.Name()}
	if req.Version < 1 || l.MaxVersion(kmsg.SASLAuthenticate.Int16()) < 0 {
		return fmt.Errorf("cannot use SaslAuthenticate: %w (SASL requires Kafka 1.0 or later)", errclass.ErrUnsupported)
	}
	r, err := l.Call(ctx, req)
	if err != nil {
		return err
	}
	resp, ok := r.(*kmsg.SASLHandshakeResponse)
	if !ok {
		panic("BUG: unexpected response type for SaslHandshake")
	}
	if err = kerr.ErrorForCode(resp.ErrorCode); err != nil {
		supported := "the broker supports " + strings.Join(resp.SupportedMechanisms, ", ")
		return &AuthenticationError{Mechanism: req.Mechanism, Message: supported, Err: err}
	}
	return nil
}

// failure returns the error for a failed exchange. If the broker has rejected a token or a ticket, the mechanism renews
// it early. Without this, a revoked token would be used for most of its lifetime.
func (l Login) failure(err error, brokerMessage *string) error {
	if errors.Is(err, kerr.SaslAuthenticationFailed) {
		l.Mechanism.Rejected()
	}
	failure := &AuthenticationError{Mechanism: strings.ToUpper(l.SASL.Mechanism), User: l.SASL.Username, Err: err}
	if brokerMessage != nil {
		failure.Message = *brokerMessage
	}
	return failure
}

// AuthenticationError reports that the broker rejected the credentials, or that the SASL mechanism could not produce
// any. Retrying helps only after the credentials have changed.
type AuthenticationError struct {
	Mechanism string // in upper case
	User      string // empty if the mechanism has no user name
	Message   string // the broker's explanation; may be empty
	Err       error  // a *kerr.Error such as kerr.SaslAuthenticationFailed, or the mechanism's own error
}

// Error names the user and the settings to check. It contains no secret, because neither brokers nor mechanisms put
// secrets in their messages.
func (e *AuthenticationError) Error() string {
	text := "SASL " + e.Mechanism + " authentication failed"
	if e.User != "" {
		text += " for user " + e.User
	}
	if explained, ok := errors.AsType[*auth.Error](e.Err); ok {
		return text + ": " + explained.Error()
	}

	code, ok := errors.AsType[*kerr.Error](e.Err)
	if !ok {
		return fmt.Sprintf("%s: %v (check the sasl settings)", text, e.Err)
	}
	text += ": " + code.Message
	advice := "check sasl.username and the password"
	switch {
	case errors.Is(code, kerr.IllegalSaslState):
		return text + ": the listener probably does not use SASL (remove the sasl settings or use the SASL port)"
	case errors.Is(code, kerr.UnsupportedSaslMechanism):
		advice = "check sasl.mechanism"
	case e.Mechanism == MechanismOAuth:
		advice = "check the token settings and the clock of this host"
	case e.Mechanism == MechanismMSK:
		advice = "check that sasl.region is the cluster's region, that the IAM policy allows kafka-cluster:Connect, and " +
			"the clock of this host"
	case e.Mechanism == MechanismKerberos:
		advice = "check sasl.service_name, the clocks of this host and of the broker, and the broker's keytab"
	}
	if e.Message != "" {
		text += ": " + strings.TrimPrefix(e.Message, "Authentication failed: ")
	}
	return text + " (" + advice + ")"
}

// Unwrap returns the cause.
func (e *AuthenticationError) Unwrap() error { return e.Err }

// Is matches errclass.ErrLoginFailed. It also makes sarama recognize rejected credentials.
// sarama would otherwise send them to every other bootstrap address too.
func (e *AuthenticationError) Is(target error) bool {
	if target == errclass.ErrLoginFailed {
		return true
	}
	return target == sarama.ErrSASLAuthenticationFailed && errors.Is(e.Err, kerr.SaslAuthenticationFailed)
}
