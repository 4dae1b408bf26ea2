package cluster

import (
	"context"
	"errors"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/causeway-mirror/causeway/internal/kafka/auth"
)

// The supported SASL mechanisms.
const (
	mechanismPlain    = "PLAIN"
	mechanismScram256 = "SCRAM-SHA-256"
	mechanismScram512 = "SCRAM-SHA-512"
	mechanismOAuth    = "OAUTHBEARER"
	mechanismKerberos = "GSSAPI"
	// mechanismMSK is sent as OAUTHBEARER. The IAM listener of Amazon MSK accepts both.
	mechanismMSK = "AWS_MSK_IAM"

	mechanismHint = "use PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER, GSSAPI or AWS_MSK_IAM"
)

// sharedLogin holds the mechanism of a Config and of its copies, so that their clients share tokens and tickets.
type sharedLogin struct {
	once      sync.Once
	mechanism sasl.Mechanism
	err       error
}

// withSharedLogin returns a Config whose copies all use one mechanism. Do not change its SASL settings afterwards.
func (c Config) withSharedLogin() Config {
	if c.login == nil && c.SASL.Mechanism != "" {
		c.login = &sharedLogin{}
	}
	return c
}

// Mechanism returns the SASL mechanism, or nil if SASL is disabled. The mechanism reads password and token files for
// each connection. Reuse it for all connections of a client, because it caches tokens and tickets.
func (c Config) Mechanism() (sasl.Mechanism, error) {
	if c.login == nil {
		return c.newMechanism()
	}
	c.login.once.Do(func() { c.login.mechanism, c.login.err = c.newMechanism() })
	return c.login.mechanism, c.login.err
}

func (c Config) newMechanism() (sasl.Mechanism, error) {
	s := c.SASL
	switch strings.ToUpper(s.Mechanism) {
	case "":
		return nil, nil //nolint:nilnil // nil means no SASL, as documented
	case mechanismPlain:
		return plain.Plain(func(context.Context) (plain.Auth, error) {
			password, err := s.Password.orFile(s.PasswordFile)
			return plain.Auth{User: s.Username, Pass: password}, err
		}), nil
	case mechanismScram256:
		return scram.Sha256(s.scram), nil
	case mechanismScram512:
		return scram.Sha512(s.scram), nil
	case mechanismOAuth, mechanismMSK:
		return bearer{TokenSource: c.tokenSource(), extensions: s.Extensions}, nil
	case mechanismKerberos:
		return s.kerberos().Mechanism(), nil
	default:
		return nil, c.withUserKey(unknownMechanism(s.Mechanism))
	}
}

// scram returns the SCRAM credentials for one connection.
func (s SASL) scram(context.Context) (scram.Auth, error) {
	password, err := s.Password.orFile(s.PasswordFile)
	return scram.Auth{User: s.Username, Pass: password, IsToken: s.DelegationToken}, err
}

func (s SASL) kerberos() auth.Kerberos {
	return auth.Kerberos{Principal: s.Principal, Keytab: s.KeytabFile, ServiceName: s.ServiceName, ConfigFile: s.Krb5ConfigFile}
}

// bearer is the OAUTHBEARER mechanism (RFC 7628).
type bearer struct {
	auth.TokenSource
	extensions map[string]string
}

// Name implements sasl.Mechanism.
func (bearer) Name() string { return mechanismOAuth }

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

// unknownMechanism returns the error for an unsupported SASL mechanism.
func unknownMechanism(name string) *ConfigError {
	return &ConfigError{Key: "sasl.mechanism", Value: name, Reason: "this mechanism is not supported", Hint: mechanismHint}
}
