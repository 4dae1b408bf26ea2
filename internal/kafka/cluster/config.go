package cluster

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/network"
)

// Config describes how to connect to one Kafka cluster. With only Bootstrap set, it describes a plaintext cluster
// without authentication. A Config is safe to print, log and marshal, because its secrets are masked.
type Config struct {
	// Name identifies the cluster in routes, logs and metrics.
	Name string `json:"name" yaml:"name"`
	// Bootstrap lists the bootstrap brokers as host:port.
	Bootstrap []string `json:"bootstrap" yaml:"bootstrap"`
	// ClientID is sent with each request, for the brokers' logs and quotas. The default is "causeway".
	ClientID string `json:"client_id,omitempty" yaml:"client_id,omitempty"`
	// ClientRack is this client's rack. It enables fetching from the closest replica (KIP-392).
	ClientRack string `json:"client_rack,omitempty" yaml:"client_rack,omitempty"`
	// Proxy is the http://, https:// or socks5:// URL of a [proxy](../guides/security.md#proxies) through which all
	// brokers are reached. It can have a percent-encoded user name and password.
	Proxy Proxy `json:"proxy,omitempty" yaml:"proxy,omitempty"`
	// TLS is disabled unless one of its fields is set.
	TLS TLS `json:"tls,omitzero" yaml:"tls,omitempty"`
	// SASL is disabled unless its mechanism is set.
	SASL SASL `json:"sasl,omitzero" yaml:"sasl,omitempty"`
	// SchemaRegistry is the cluster's [schema registry](../guides/schema-registry.md). It is reached through the proxy,
	// but has its own credentials and certificates.
	SchemaRegistry SchemaRegistry `json:"schema_registry,omitzero" yaml:"schema_registry,omitempty"`
	// Lookup finds the brokers if Bootstrap is empty. Only uReplicator's options set it.
	Lookup BrokerLookup `json:"-" yaml:"-"`
	// Monitor replaces connections that have died without a reset. If it is nil, only request timeouts detect them.
	Monitor *network.Monitor `json:"-" yaml:"-"`
	// Ignored is a sorted list of the keys in the Java properties file that Causeway ignores. The caller can log them.
	Ignored []string `json:"-" yaml:"-"`
	// KeyNames maps keys of the configuration file to the names that errors use instead. It holds the Java property
	// names if the configuration came from a properties file.
	KeyNames map[string]string `json:"-" yaml:"-"`

	// role is RoleSource or RoleTarget, or empty if the cluster is not part of a route. See WithRole.
	role string
	// login is nil unless the copies of this Config share one SASL mechanism. See WithRole.
	login *sharedLogin
}

// BrokerLookup finds the brokers of a cluster that has no bootstrap addresses. Its String method returns the address at
// which it looks.
type BrokerLookup interface {
	fmt.Stringer
	// Brokers returns the addresses of the live brokers as host:port.
	Brokers(ctx context.Context) ([]string, error)
}

// lookupTimeout limits one call of BrokerLookup.Brokers.
const lookupTimeout = 30 * time.Second

// Known reports whether the cluster is configured. With uReplicator's options, a controller can run without one.
func (c Config) Known() bool { return len(c.Bootstrap) > 0 || c.Lookup != nil }

// Describe returns the role, the name and the address of the cluster, such as "source sjc1 (kafka-a:9092)".
func (c Config) Describe() string {
	name := c.Name
	address := strings.Join(c.Bootstrap, ",")
	if c.role != "" && name != c.role {
		name = c.role + " " + name
	}
	if address == "" && c.Lookup != nil {
		address = c.Lookup.String()
	}
	return name + " (" + address + ")"
}

// Resolve returns a copy of the configuration that has bootstrap addresses. It uses the network only if they must be
// looked up. The clients call it whenever they have to find the cluster again.
func (c Config) Resolve(ctx context.Context) (Config, error) {
	if len(c.Bootstrap) > 0 || c.Lookup == nil {
		return c, nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	var err error
	c.Bootstrap, err = c.Lookup.Brokers(ctx)
	return c, err
}

// DefaultClientID is the client ID that is used when Config.ClientID is empty.
const DefaultClientID = "causeway"

// TLS configures encryption. Files are in PEM format, except for Java truststores and keystores.
type TLS struct {
	// Enabled enables TLS with the system's CA certificates. Setting any other field also enables TLS.
	Enabled bool `json:"enabled,omitempty" yaml:"enabled,omitempty"`
	// CAFile contains the CA certificates that verify the brokers. The default is the system's CA certificates.
	CAFile string `json:"ca_file,omitempty" yaml:"ca_file,omitempty"`
	// CertFile contains the client certificate and its chain, for brokers that require mutual TLS.
	CertFile string `json:"cert_file,omitempty" yaml:"cert_file,omitempty"`
	// KeyFile contains the private key of CertFile.
	KeyFile string `json:"key_file,omitempty" yaml:"key_file,omitempty"`
	// KeyPassword decrypts an encrypted private key in a key file or a keystore.
	KeyPassword Secret `json:"key_password,omitempty" yaml:"key_password,omitempty"`
	// KeyPasswordFile is a file that contains KeyPassword.
	KeyPasswordFile string `json:"key_password_file,omitempty" yaml:"key_password_file,omitempty"`
	// ServerName is the host name to verify in the broker's certificate. The default is the broker's address.
	ServerName string `json:"server_name,omitempty" yaml:"server_name,omitempty"`
	// TrustStore is a Java truststore, as an alternative to CAFile.
	TrustStore Store `json:"truststore,omitzero" yaml:"truststore,omitempty"`
	// KeyStore is a Java keystore, as an alternative to CertFile and KeyFile.
	KeyStore Store `json:"keystore,omitzero" yaml:"keystore,omitempty"`
	// SkipHostname disables host name verification. The certificate chain is still verified. It can only be set through
	// an empty ssl.endpoint.identification.algorithm.
	SkipHostname bool `json:"-" yaml:"-"`
	// MinVersion and MaxVersion limit the TLS version (tls.VersionTLS12, tls.VersionTLS13). 0 selects Go's default.
	MinVersion uint16 `json:"-" yaml:"-"`
	MaxVersion uint16 `json:"-" yaml:"-"`
}

// On reports whether connections are encrypted.
func (t TLS) On() bool { return t != TLS{} }

// Store is a Java keystore or truststore: a JKS, PKCS12 or PEM file, or inline PEM.
type Store struct {
	// Location is the path of the store file.
	Location string `json:"location,omitempty" yaml:"location,omitempty"`
	// Type is JKS, PKCS12 or PEM. By default it is detected from the file's content.
	Type string `json:"type,omitempty" yaml:"type,omitempty"`
	// Password is the password of the store.
	Password Secret `json:"password,omitempty" yaml:"password,omitempty"`
	// PasswordFile is a file that contains Password.
	PasswordFile string `json:"password_file,omitempty" yaml:"password_file,omitempty"`
	// Certificates is inline PEM: the CA certificates of a truststore, or the client certificate chain of a keystore.
	Certificates string `json:"certificates,omitempty" yaml:"certificates,omitempty"`
	// Key is the inline PEM private key of a keystore.
	Key Secret `json:"key,omitempty" yaml:"key,omitempty"`
}

// SASL configures SASL authentication.
type SASL struct {
	// Mechanism is PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER, GSSAPI (Kerberos) or AWS_MSK_IAM. Empty
	// disables SASL.
	Mechanism string `json:"mechanism,omitempty" yaml:"mechanism,omitempty"`
	// Username is the user name for PLAIN and SCRAM.
	Username string `json:"username,omitempty" yaml:"username,omitempty"`
	// Password is the password for PLAIN and SCRAM.
	Password Secret `json:"password,omitempty" yaml:"password,omitempty"`
	// PasswordFile is a file that contains Password.
	PasswordFile string `json:"password_file,omitempty" yaml:"password_file,omitempty"`
	// DelegationToken marks the SCRAM user name and password as a delegation token (KIP-48).
	DelegationToken bool `json:"delegation_token,omitempty" yaml:"delegation_token,omitempty"`
	// Token is a fixed OAUTHBEARER token.
	Token Secret `json:"token,omitempty" yaml:"token,omitempty"`
	// TokenFile is a file that contains Token. An external process can renew the token by rewriting the file.
	TokenFile string `json:"token_file,omitempty" yaml:"token_file,omitempty"`
	// TokenEndpoint is the URL that issues tokens for the OAuth client credentials grant (RFC 6749 §4.4).
	TokenEndpoint string `json:"token_endpoint,omitempty" yaml:"token_endpoint,omitempty"`
	// ClientID is the OAuth client ID for the token endpoint, or the client ID of an Azure identity.
	ClientID string `json:"client_id,omitempty" yaml:"client_id,omitempty"`
	// ClientSecret is the OAuth client secret for the token endpoint.
	ClientSecret Secret `json:"client_secret,omitempty" yaml:"client_secret,omitempty"`
	// ClientSecretFile is a file that contains ClientSecret.
	ClientSecretFile string `json:"client_secret_file,omitempty" yaml:"client_secret_file,omitempty"`
	// Assertion authenticates the client to the token endpoint with a JWT instead of a secret.
	Assertion Assertion `json:"assertion,omitzero" yaml:"assertion,omitempty"`
	// Scope is the OAuth scope to request. The default for Azure is that of the Event Hubs namespace in bootstrap.
	Scope string `json:"scope,omitempty" yaml:"scope,omitempty"`
	// Extensions are sent with an OAUTHBEARER token (KIP-342).
	Extensions map[string]string `json:"extensions,omitempty" yaml:"extensions,omitempty"`
	// Provider is google or azure. OAUTHBEARER then uses the identity that this cloud gives to the pod or host.
	Provider string `json:"provider,omitempty" yaml:"provider,omitempty"`
	// TenantID is the tenant of an Azure workload identity. The default is AZURE_TENANT_ID.
	TenantID string `json:"tenant_id,omitempty" yaml:"tenant_id,omitempty"`
	// Principal is the Kerberos principal, such as mirror@EXAMPLE.COM. For Google, it replaces the email address of
	// the service account.
	Principal string `json:"principal,omitempty" yaml:"principal,omitempty"`
	// KeytabFile is the keytab with the keys of the Kerberos principal.
	KeytabFile string `json:"keytab_file,omitempty" yaml:"keytab_file,omitempty"`
	// ServiceName is the first part of the Kerberos principals of the brokers. The default is "kafka".
	ServiceName string `json:"service_name,omitempty" yaml:"service_name,omitempty"`
	// Krb5ConfigFile is the Kerberos configuration. The default is KRB5_CONFIG, or else /etc/krb5.conf.
	Krb5ConfigFile string `json:"krb5_config_file,omitempty" yaml:"krb5_config_file,omitempty"`
	// Region is the AWS region of an MSK cluster. The default comes from the bootstrap addresses, or else from the
	// environment.
	Region string `json:"region,omitempty" yaml:"region,omitempty"`
	// Profile is the AWS profile to use instead of the default credentials.
	Profile string `json:"profile,omitempty" yaml:"profile,omitempty"`
	// RoleARN is an IAM role to assume for AWS_MSK_IAM.
	RoleARN string `json:"role_arn,omitempty" yaml:"role_arn,omitempty"`
	// RoleSessionName names the sessions of an IAM role. The default is "causeway".
	RoleSessionName string `json:"role_session_name,omitempty" yaml:"role_session_name,omitempty"`
	// ExternalID is the external ID that the trust policy of the IAM role requires.
	ExternalID Secret `json:"external_id,omitempty" yaml:"external_id,omitempty"`
	// STSRegion is the AWS region in which the IAM role is assumed. The default is the region of the cluster.
	STSRegion string `json:"sts_region,omitempty" yaml:"sts_region,omitempty"`
	// Unsecured generates unsigned tokens, which only test brokers accept.
	Unsecured *Unsecured `json:"-" yaml:"-"`
}

// Assertion configures a client assertion (RFC 7523, KIP-1258): a file with a signed JWT, or a key to sign one with.
type Assertion struct {
	// File contains a signed JWT, such as a Kubernetes service account token.
	File string `json:"file,omitempty" yaml:"file,omitempty"`
	// KeyFile contains the RSA or EC private key, in PEM format, that signs each assertion.
	KeyFile string `json:"key_file,omitempty" yaml:"key_file,omitempty"`
	// KeyPassword decrypts an encrypted private key.
	KeyPassword Secret `json:"key_password,omitempty" yaml:"key_password,omitempty"`
	// KeyPasswordFile is a file that contains KeyPassword.
	KeyPasswordFile string `json:"key_password_file,omitempty" yaml:"key_password_file,omitempty"`
	// KeyID is the kid header, by which the token endpoint finds the public key.
	KeyID string `json:"key_id,omitempty" yaml:"key_id,omitempty"`
	// Algorithm is the signature algorithm, such as PS256. The default is RS256 for an RSA key and ES256 for a P-256 key.
	Algorithm string `json:"algorithm,omitempty" yaml:"algorithm,omitempty"`
	// Issuer is the iss claim. The default is the client ID.
	Issuer string `json:"issuer,omitempty" yaml:"issuer,omitempty"`
	// Subject is the sub claim. The default is the client ID.
	Subject string `json:"subject,omitempty" yaml:"subject,omitempty"`
	// Audience is the aud claim. The default is the URL of the token endpoint.
	Audience string `json:"audience,omitempty" yaml:"audience,omitempty"`
	// TemplateFile is a JSON file with further JWT fields in the objects "header" and "payload".
	TemplateFile string `json:"template_file,omitempty" yaml:"template_file,omitempty"`
	// BearerGrant sends the assertion as a jwt-bearer grant (KIP-1139) instead of as client credentials.
	BearerGrant bool `json:"bearer_grant,omitempty" yaml:"bearer_grant,omitempty"`
	// Lifetime is how long an assertion is valid, and Backdate is how long before its creation it becomes valid. 0
	// selects the default. They can only be set in a properties file.
	Lifetime time.Duration `json:"-" yaml:"-"`
	Backdate time.Duration `json:"-" yaml:"-"`
}

// EffectiveClientID returns ClientID or its default.
func (c Config) EffectiveClientID() string { return cmp.Or(c.ClientID, DefaultClientID) }

// The roles that a cluster can have in a route.
const (
	RoleSource = "source"
	RoleTarget = "target"
)

// WithRole returns a copy of the configuration whose errors name the cluster as the route's source or target. All
// clients that are created from that copy share their tokens and tickets, so do not change its SASL settings.
func (c Config) WithRole(role string) Config {
	c.role = role
	return c.WithSharedLogin()
}

// Label names the cluster in error messages, such as "target cluster dca1".
func (c Config) Label() string {
	switch {
	case c.role == "":
		return c.Name
	case c.Name == "" || c.Name == c.role:
		return c.role + " cluster"
	}
	return c.role + " cluster " + c.Name
}
