package config

import (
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

	"github.com/causeway-mirror/causeway/internal/config/conf"
	"github.com/causeway-mirror/causeway/internal/network"
	"github.com/causeway-mirror/causeway/internal/redact"
)

// Server is how HTTP is served.
type Server struct {
	Listen                   string         `yaml:"listen"` // HOST:PORT of API, metrics and page; causeway standalone has 127.0.0.1:8080 by default
	TLS                      ServerTLS      `yaml:"tls"`
	Auth                     ServerAuth     `yaml:"auth"`
	ReadOnly                 bool           `yaml:"read_only"`                   // nothing is changed through this API, whoever asks
	AllowedHosts             []string       `yaml:"allowed_hosts"`               // additional names that the Host header may have: NAME, *.DOMAIN or *
	MaxConnections           int            `yaml:"max_connections"`             // connections that are open at once
	MaxConnectionsPerAddress int            `yaml:"max_connections_per_address"` // those of one address
	MaxConnectionsOf         map[string]int `yaml:"max_connections_of"`          // by IP address, in place of max_connections_per_address
	IdleTimeout              conf.Duration  `yaml:"idle_timeout"`                // when a silent connection is closed
}

// ServerTLS is how connections are encrypted; without a certificate they are not. All files are PEM.
type ServerTLS struct {
	CertFile string `yaml:"cert_file"` // our certificate, with its chain
	KeyFile  string `yaml:"key_file"`  // its private key
	CAFile   string `yaml:"ca_file"`   // of the authorities that sign the certificates of the cluster's other processes
}

// On says that connections are encrypted.
func (t ServerTLS) On() bool { return t.CertFile != "" || t.KeyFile != "" }

// ServerAuth is what a caller must know.
type ServerAuth struct {
	TokenFile    string `yaml:"token_file"`    // holds the bearer token without which nothing is changed
	ProtectReads bool   `yaml:"protect_reads"` // reads and /metrics need the token too; health probes do not
}

func defaultServer() Server {
	return Server{Listen: ":8080", MaxConnections: 1000, MaxConnectionsPerAddress: 100, IdleTimeout: seconds(5 * 60)}
}

// ValidateServer judges the section server and the files that it names.
func (f *File) ValidateServer() error {
	s := &f.Server
	_, tokenErr := ReadToken("server.auth.token_file", s.Auth.TokenFile)
	faults := []error{
		validateListen(s.Listen), s.TLS.validate(), tokenErr, validateOverrides(s.MaxConnectionsOf),
		AtLeastOne("server.max_connections", s.MaxConnections),
		AtLeastOne("server.max_connections_per_address", s.MaxConnectionsPerAddress), Positive("server.idle_timeout", s.IdleTimeout),
		ValidateHosts("server.allowed_hosts", s.AllowedHosts),
	}
	if s.Auth.ProtectReads && s.Auth.TokenFile == "" {
		faults = append(faults, Fault("server.auth.protect_reads", "true", "requires server.auth.token_file"))
	}
	return errors.Join(faults...)
}

var hostPattern = regexp.MustCompile(`^(\*|(\*\.)?[\w.-]+)$`)

// ValidateHosts checks a list of allowed hosts. key is the name of the setting.
func ValidateHosts(key string, hosts []string) error {
	var faults []error
	for _, host := range hosts {
		if !hostPattern.MatchString(host) {
			faults = append(faults, Fault(key, host, "must be a host name without scheme and port, *.DOMAIN, or *"))
		}
	}
	return errors.Join(faults...)
}

// validateOverrides wants addresses, each with a number; 0 keeps one out.
func validateOverrides(of map[string]int) error {
	var faults []error
	for _, address := range slices.Sorted(maps.Keys(of)) {
		key := "server.max_connections_of." + address
		if _, err := netip.ParseAddr(address); err != nil {
			faults = append(faults, Fault(key, strconv.Itoa(of[address]), "must be of an IP address"))
		} else if of[address] < 0 {
			faults = append(faults, Fault(key, strconv.Itoa(of[address]), "must be 0 or more"))
		}
	}
	return errors.Join(faults...)
}

func validateListen(text string) error {
	_, port, err := net.SplitHostPort(text)
	if err != nil {
		return Fault("server.listen (--listen)", text, "must be HOST:PORT or :PORT")
	}
	if _, err = strconv.ParseUint(port, 10, 16); err != nil {
		return Fault("server.listen (--listen)", text, "the port must be a number from 0 to 65535")
	}
	return nil
}

func (t ServerTLS) validate() error {
	var faults []error
	if t.On() {
		faults = append(faults, t.validatePair())
	}
	if _, err := network.ReadCertPool(t.CAFile); err != nil {
		faults = append(faults, Unreadable("server.tls.ca_file", t.CAFile, err))
	}
	return errors.Join(faults...)
}

// validatePair tells of each of the two files what is wrong with it, and of both only when each is right.
func (t ServerTLS) validatePair() error {
	var (
		faults []error
		texts  [2][]byte
	)
	for i, file := range []struct{ key, path, other string }{
		{"server.tls.cert_file", t.CertFile, "key_file"}, {"server.tls.key_file", t.KeyFile, "cert_file"},
	} {
		if file.path == "" {
			faults = append(faults, Fault(file.key, "", "is missing beside "+file.other))
			continue
		}
		var err error
		if texts[i], err = os.ReadFile(file.path); err != nil {
			faults = append(faults, Unreadable(file.key, file.path, err))
		}
	}
	if len(faults) > 0 {
		return errors.Join(faults...)
	}
	if _, err := tls.X509KeyPair(texts[0], texts[1]); err != nil {
		return Fault("server.tls.cert_file", t.CertFile, "is no pair in PEM with key_file "+t.KeyFile+": "+strings.TrimPrefix(err.Error(), "tls: "))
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
		return "", Fault(key, path, "is empty")
	case strings.ContainsFunc(token, func(c rune) bool { return c <= ' ' || c > '~' }):
		return "", Fault(key, path, "must hold one token without spaces, of printable ASCII: it is sent in a header")
	}
	return token, nil
}

// Unreadable returns the error for a file that the setting key names and that cannot be read.
func Unreadable(key, path string, err error) error {
	if cause, ok := errors.AsType[*os.PathError](err); ok {
		err = cause.Err // the path is told already
	}
	reason := "cannot be read: " + err.Error()
	if whole, absErr := filepath.Abs(path); absErr == nil && whole != path && path != redact.Mask {
		reason += " (looked for at " + whole + ")"
	}
	return Fault(key, path, reason)
}
