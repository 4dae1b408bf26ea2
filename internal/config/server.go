package config

import (
	"context"
	"crypto/tls"
	"errors"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/causeway-mirror/causeway/internal/network"
	"github.com/causeway-mirror/causeway/internal/redact"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

// Server configures the HTTP server for the API, metrics and web UI.
type Server struct {
	// The HOST:PORT to listen on; `causeway run` defaults to 127.0.0.1:8080. Any address but a loopback address requires
	// a token or auth.disabled.
	Listen string `yaml:"listen" default:":8080" flag:"listen HOST:PORT" help:"HOST:PORT to serve the API, metrics and web UI on"`
	// The host name or IP address at which the other processes reach this one; defaults to the host of listen, or to the
	// host name.
	Advertise string     `yaml:"advertise"`
	TLS       ServerTLS  `yaml:"tls"`
	Auth      ServerAuth `yaml:"auth"`
	// Reject all write requests, even with a valid token, and run [only what the file
	// defines](../guides/security.md#stored-state).
	ReadOnly bool `yaml:"read_only"`
	// Serve [profiles](../guides/troubleshooting.md#collect-a-support-bundle) at /debug/pprof/ to requests that have an operator token.
	Pprof bool `yaml:"pprof"`
	// Export a series for each partition in all [metrics](metrics.md) that have the label partition, and not only in
	// causeway_lag_records.
	PartitionMetrics bool `yaml:"partition_metrics"`
	// Additional values that are accepted in the Host header: NAME, *.DOMAIN or *.
	AllowedHosts []string `yaml:"allowed_hosts"`
	// Maximum number of open connections, apart from those that are reserved for callers with a token.
	MaxConnections int `yaml:"max_connections" default:"1000" min:"1"`
	// Maximum number of connections on which one IP address can have reads of one kind in progress. It does not apply
	// to operator tokens.
	MaxConnectionsPerAddress int `yaml:"max_connections_per_address" default:"100" min:"1"`
	// Overrides max_connections_per_address for individual IP addresses.
	MaxConnectionsOf map[string]int `yaml:"max_connections_of"`
	// How long a connection may be idle before it is closed.
	IdleTimeout yamlconf.Duration `yaml:"idle_timeout" default:"5m" above:"0s"`
}

// ServerTLS enables HTTPS if a certificate is set. All files are in PEM format.
type ServerTLS struct {
	CertFile string `yaml:"cert_file"` // the server certificate and its chain
	KeyFile  string `yaml:"key_file"`  // the private key of the server certificate
	CAFile   string `yaml:"ca_file"`   // the CA certificates that verify the other workers and controllers
	PeerName string `yaml:"peer_name"` // the DNS name that the certificates of the other processes must have; defaults to the host that each one advertises
}

// Enabled reports whether TLS is configured.
func (t ServerTLS) Enabled() bool { return t.CertFile != "" || t.KeyFile != "" }

// ServerAuth configures bearer token authentication for the API.
type ServerAuth struct {
	// A file with the token that the processes of the deployment send to each other. It has the operator role. The
	// default is the first operator token in tokens.
	TokenFile string `yaml:"token_file"`
	// [Named tokens](../guides/security.md#protect-the-api), each with a name, a role and a token_file.
	Tokens []NamedToken `yaml:"tokens"`
	// Whether reads need a token. If it is not set, they need one unless listen is a loopback address. Only true also
	// protects /metrics. Health probes never need a token.
	ProtectReads *bool `yaml:"protect_reads"`
	// Start without a token on any address. Any client that can reach the API can then export records and start a cutover.
	Disabled bool `yaml:"disabled"`
}

// NamedToken is a bearer token of the API.
type NamedToken struct {
	Name string `yaml:"name"` // the name that events and the audit log show
	// A viewer can read and do dry runs; an operator can also make changes; a gateway can only send its reports.
	Role      string `yaml:"role" oneof:"viewer operator gateway"`
	TokenFile string `yaml:"token_file"` // a file with the token
}

// OwnTokenFile returns the file with the token that the processes send to each other. In a valid configuration, it is
// empty only if the API has no tokens.
func (a *ServerAuth) OwnTokenFile() string {
	if i := slices.IndexFunc(a.Tokens, func(t NamedToken) bool { return t.Role == "operator" }); i >= 0 && a.TokenFile == "" {
		return a.Tokens[i].TokenFile
	}
	return a.TokenFile
}

func (a *ServerAuth) validate() error {
	const ownKey = "server.auth.token_file"
	own, err := ReadToken(ownKey, a.TokenFile)
	errs := []error{err}
	users := map[string]string{"deployment": ownKey, "anonymous": "requests without a token"} // by name
	keys := map[string]string{own: ownKey}                                                    // by token
	for i, entry := range a.Tokens {
		key := "server.auth.tokens[" + strconv.Itoa(i) + "]"
		if !plainName.MatchString(entry.Name) {
			errs = append(errs, InvalidValue(key+".name", entry.Name, "must consist of letters, digits, '.', '_' and '-'"))
		} else if other := users[entry.Name]; other != "" {
			errs = append(errs, InvalidValue(key+".name", entry.Name, "is already the name of "+other))
		}
		token, err := ReadToken(key+".token_file", entry.TokenFile)
		if entry.TokenFile == "" {
			err = InvalidValue(key+".token_file", "", "is required")
		} else if other := keys[token]; err == nil && other != "" {
			err = InvalidValue(key+".token_file", entry.TokenFile,
				"contains the same token as "+other+"; every token must be different")
		}
		errs = append(errs, validateKeys(key, &entry), err)
		users[entry.Name] = key
		keys[token] = key
	}
	if err = errors.Join(errs...); err == nil && len(a.Tokens) > 0 && a.OwnTokenFile() == "" {
		return InvalidValue(ownKey, "",
			"is required if server.auth.tokens has no operator, because the processes need that role to call each other")
	}
	return err
}

// Validate validates the server section and the files that it refers to.
func (s *Server) Validate() error {
	errs := []error{
		validateListen(s.Listen), s.TLS.validate(), s.Auth.validate(), validateOverrides(s.MaxConnectionsOf),
		validateKeys("server", s),
		ValidateHosts("server.allowed_hosts", s.AllowedHosts),
		validateHost("server.advertise", s.Advertise), validateHost("server.tls.peer_name", s.TLS.PeerName),
	}
	if s.Pprof && s.Auth.OwnTokenFile() == "" {
		errs = append(errs, InvalidValue("server.pprof", "true", "requires server.auth.token_file or server.auth.tokens"))
	}
	if s.Auth.Disabled && s.Auth.OwnTokenFile() != "" {
		errs = append(errs, InvalidValue("server.auth.disabled", "true", "cannot be combined with a token; remove one of them"))
	}
	if s.Auth.ProtectReads != nil && *s.Auth.ProtectReads && s.Auth.OwnTokenFile() == "" {
		errs = append(errs, InvalidValue("server.auth.protect_reads", "true",
			"requires server.auth.token_file or server.auth.tokens"))
	}
	return errors.Join(errs...)
}

// MissingToken is why a process refuses to start, and MissingTokenFix lists the remedies.
const (
	MissingToken    = "other hosts can reach this address, and the API has no token"
	MissingTokenFix = "create one with `openssl rand -hex 32 > token` and set server.auth.token_file in the --config file, " +
		"or listen on 127.0.0.1, or set server.auth.disabled: true"
)

// ValidateExposure returns an error if other hosts could use the API without a token. It is not part of Validate, because
// commands that do not listen read the same file, without the --listen of its processes.
func (s *Server) ValidateExposure(ctx context.Context) error {
	if s.Auth.OwnTokenFile() != "" || s.Auth.Disabled || s.OnLoopback(ctx) {
		return nil
	}
	return InvalidValue("server.listen", s.Listen, MissingToken+"; "+MissingTokenFix)
}

// OnLoopback reports whether the host of Listen resolves to loopback addresses only.
func (s *Server) OnLoopback(ctx context.Context) bool {
	host, _, _ := net.SplitHostPort(s.Listen) // an empty host, which means all interfaces, fails to resolve
	addresses, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	return err == nil && !slices.ContainsFunc(addresses, func(a netip.Addr) bool { return !a.IsLoopback() })
}

var hostPattern = regexp.MustCompile(`^(\*|(\*\.)?[\w.-]+)$`)

// ValidateHosts checks a list of allowed hosts. key is the name of the setting.
func ValidateHosts(key string, hosts []string) error {
	var errs []error
	for _, host := range hosts {
		if !hostPattern.MatchString(host) {
			errs = append(errs, InvalidValue(key, host, "must be a host name without scheme and port, *.DOMAIN, or *"))
		}
	}
	return errors.Join(errs...)
}

// validateHost checks an optional host name or IP address.
func validateHost(key, host string) error {
	if ip := net.ParseIP(host); host == "" || ip != nil && !ip.IsUnspecified() || ip == nil && plainName.MatchString(host) {
		return nil
	}
	return InvalidValue(key, host, "must be the name or IP address of a host, without scheme and port")
}

// validateOverrides validates server.max_connections_of. A limit of 0 blocks an address.
func validateOverrides(of map[string]int) error {
	var errs []error
	for _, address := range slices.Sorted(maps.Keys(of)) {
		key := "server.max_connections_of." + address
		if _, err := netip.ParseAddr(address); err != nil {
			errs = append(errs, InvalidValue(key, strconv.Itoa(of[address]), "the key must be an IP address"))
		} else if of[address] < 0 {
			errs = append(errs, InvalidValue(key, strconv.Itoa(of[address]), "must be 0 or more"))
		}
	}
	return errors.Join(errs...)
}

func validateListen(text string) error {
	_, port, err := net.SplitHostPort(text)
	if err != nil {
		return InvalidValue("server.listen", text, "must be HOST:PORT or :PORT")
	}
	if _, err = strconv.ParseUint(port, 10, 16); err != nil {
		return InvalidValue("server.listen", text, "the port must be a number from 0 to 65535")
	}
	return nil
}

func (t ServerTLS) validate() error {
	var errs []error
	if t.Enabled() {
		errs = append(errs, t.validatePair())
	}
	if _, err := network.ReadCertPool(t.CAFile); err != nil {
		errs = append(errs, Unreadable("server.tls.ca_file", t.CAFile, err))
	}
	return errors.Join(errs...)
}

// validatePair checks that both files can be read, and then that the key matches the certificate.
func (t ServerTLS) validatePair() error {
	var (
		errs  []error
		texts [2][]byte
	)
	for i, file := range []struct{ key, path, other string }{
		{"server.tls.cert_file", t.CertFile, "key_file"}, {"server.tls.key_file", t.KeyFile, "cert_file"},
	} {
		if file.path == "" {
			errs = append(errs, InvalidValue(file.key, "", "is required with "+file.other))
			continue
		}
		var err error
		if texts[i], err = os.ReadFile(file.path); err != nil {
			errs = append(errs, Unreadable(file.key, file.path, err))
		}
	}
	if len(errs) > 0 {
		return errors.Join(errs...)
	}
	if _, err := tls.X509KeyPair(texts[0], texts[1]); err != nil {
		return InvalidValue("server.tls.cert_file", t.CertFile,
			"is not a valid PEM key pair with key_file "+t.KeyFile+": "+strings.TrimPrefix(err.Error(), "tls: "))
	}
	return nil
}

// ReadToken reads the API's bearer token from a file. It returns "" for an empty path. key names the setting in errors,
// which never show the file's content.
func ReadToken(key, path string) (string, error) {
	if path == "" {
		return "", nil
	}
	text, err := os.ReadFile(path)
	token := strings.TrimSpace(string(text))
	switch {
	case err != nil:
		path, err = redact.SecretFile(path, err)
		return "", Unreadable(key, path, err)
	case token == "":
		return "", InvalidValue(key, path, "is empty")
	case strings.ContainsFunc(token, func(c rune) bool { return c <= ' ' || c > '~' }):
		return "", InvalidValue(key, path, "must contain a single token of printable ASCII characters without spaces")
	}
	return token, nil
}

// Unreadable returns the error for an unreadable file. key is the setting that contains the path.
func Unreadable(key, path string, err error) error {
	if cause, ok := errors.AsType[*os.PathError](err); ok {
		err = cause.Err // the message already includes the path
	}
	reason := "cannot be read: " + err.Error()
	if whole, absErr := filepath.Abs(path); absErr == nil && whole != path && path != redact.Mask {
		reason += " (resolved to " + whole + ")"
	}
	return InvalidValue(key, path, reason)
}
