package cluster

import (
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// The supported SASL mechanisms.
const (
	mechanismPlain    = "PLAIN"
	mechanismScram256 = "SCRAM-SHA-256"
	mechanismScram512 = "SCRAM-SHA-512"
	mechanismOAuth    = "OAUTHBEARER"
)

// Mechanism returns the SASL mechanism, or nil if SASL is disabled. The mechanism reads password and token files for
// each connection. Reuse it for all connections of a client, because it caches the token from the token endpoint.
func (c Config) Mechanism() (sasl.Mechanism, error) {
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
	case mechanismOAuth:
		token := c.tokenSource()
		return oauth.Oauth(func(ctx context.Context) (oauth.Auth, error) {
			text, err := token(ctx)
			return oauth.Auth{Token: text, Extensions: s.Extensions}, err
		}), nil
	default:
		return nil, c.withUserKey(unknownMechanism(s.Mechanism))
	}
}

// scram returns the SCRAM credentials for one connection.
func (s SASL) scram(context.Context) (scram.Auth, error) {
	password, err := s.Password.orFile(s.PasswordFile)
	return scram.Auth{User: s.Username, Pass: password, IsToken: s.DelegationToken}, err
}

// unknownMechanism returns the error for an unsupported SASL mechanism.
func unknownMechanism(name string) *ConfigError {
	reason := "this mechanism is not supported"
	if strings.EqualFold(name, "GSSAPI") {
		reason = "Kerberos is not supported"
	}
	return &ConfigError{
		Key: "sasl.mechanism", Value: name, Reason: reason,
		Hint: "use PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER, or a listener with TLS client certificates",
	}
}
