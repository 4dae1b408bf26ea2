package cluster

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"unicode"

	"github.com/causeway-mirror/causeway/internal/redact"
)

// Proxy is the URL of a proxy, or empty for direct connections. Printing or marshalling it masks its user name and
// password.
type Proxy string

// The schemes of a Proxy.
const (
	schemeHTTP  = "http"
	schemeHTTPS = "https"
	schemeSOCKS = "socks5"
)

// maxSOCKSCredentialBytes limits the user name and the password of a SOCKS5 proxy (RFC 1929).
const maxSOCKSCredentialBytes = 255

// proxyParts splits a URL, which need not be valid, into the scheme, the credentials and the rest. It does not match if a
// password may be in the rest, as in "http://user:password" or "proxy:3128:user:password".
var proxyParts = regexp.MustCompile(`(?s)^(\w+://)?(.*@)?((?:[\w.-]*|\[[\w:.%]+\])(?::\d{1,5})?(?:/[\w./-]*)?)$`)

// String returns the URL with masked credentials.
func (p Proxy) String() string {
	parts := proxyParts.FindStringSubmatch(string(p))
	switch {
	case parts == nil:
		return redact.Mask
	case parts[2] == "":
		return string(p)
	}
	return parts[1] + redact.Mask + "@" + parts[3]
}

// Format masks the credentials for every verb, including %#v and %x.
func (p Proxy) Format(f fmt.State, _ rune) { _, _ = f.Write([]byte(p.String())) }

// MarshalText masks the credentials. It is used for JSON, YAML and logs.
func (p Proxy) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// Validate returns a *ConfigError if the URL is set and invalid.
func (p Proxy) Validate() error {
	if p == "" {
		return nil
	}
	_, err := p.parse()
	return err
}

// Name returns the scheme, the host and the port of a valid URL, such as "http://proxy:3128". Otherwise it returns "".
func (p Proxy) Name() string {
	if p == "" {
		return ""
	}
	server, err := p.parse()
	if err != nil {
		return ""
	}
	return server.scheme + "://" + server.address
}

// Qualify adds the proxy to a broker's address, if there is one. The proxy resolves the host name, so the same address
// can belong to another broker behind another proxy.
func (p Proxy) Qualify(address string) string {
	if p == "" {
		return address
	}
	return address + " through proxy " + p.Name()
}

// proxyServer is a parsed Proxy.
type proxyServer struct {
	scheme   string
	host     string
	address  string // host:port
	username Secret // empty without authentication
	password Secret
}

// parse returns the parts of the URL, or a *ConfigError.
func (p Proxy) parse() (proxyServer, error) {
	const (
		example  = "example: http://proxy.example.com:3128"
		encoding = "write SCHEME://USER:PASSWORD@HOST:PORT, and percent-encode special characters in the user name " +
			"and the password, such as %2F for /"
	)
	invalid := func(reason, hint string) (proxyServer, error) {
		return proxyServer{}, &ConfigError{Key: "proxy", Value: p.String(), Reason: reason, Hint: hint}
	}

	if strings.ContainsFunc(string(p), unicode.IsSpace) { // such as the newline at the end of a Kubernetes Secret
		return invalid("contains a space or a line break", "remove it, or write %20 for a space in the password")
	}
	scheme, _, found := strings.Cut(strings.ToLower(string(p)), "://")
	if scheme == "socks5h" { // curl's name for SOCKS5 with host names that the proxy resolves, as it always does here
		scheme = schemeSOCKS
	}
	defaultPort := map[string]string{schemeHTTP: "80", schemeHTTPS: "443", schemeSOCKS: "1080"}[scheme]
	if !found || defaultPort == "" {
		return invalid("must start with http://, https:// or socks5://", example)
	}
	parsed, err := url.Parse(string(p))
	if err != nil { // the error quotes the URL or a part of the password
		return invalid("is not a valid URL", encoding)
	}

	port := cmp.Or(parsed.Port(), defaultPort)
	number, portErr := strconv.ParseUint(port, 10, 16)
	username := parsed.User.Username()
	password, _ := parsed.User.Password()
	switch {
	case strings.TrimPrefix(parsed.Path, "/") != "" || strings.ContainsAny(string(p), "?#"):
		return invalid("must not have a path, a query or a fragment (PAC files are not supported)", encoding)
	case parsed.Hostname() == "":
		return invalid("has no host", example)
	case portErr != nil || number == 0:
		return invalid("must have a port from 1 to 65535", example)
	case username == "" && password != "":
		return invalid("has a password, but no user name", encoding)
	case scheme != schemeSOCKS && strings.Contains(username, ":"):
		return invalid("has a colon in the user name, which Basic authentication does not allow", "use another user")
	case scheme == schemeSOCKS && max(len(username), len(password)) > maxSOCKSCredentialBytes:
		return invalid("has a user name or password of more than 255 bytes, which SOCKS5 does not allow",
			"use shorter credentials")
	}
	return proxyServer{
		scheme:   scheme,
		host:     parsed.Hostname(),
		address:  net.JoinHostPort(parsed.Hostname(), port),
		username: Secret(username),
		password: Secret(password),
	}, nil
}
