package config

import (
	"errors"
	"net/netip"
	"strconv"
	"strings"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

// Gateway is the configuration file of `causeway gateway`. Every key has a flag, whose name has - instead of _. Errors
// name the flags.
type Gateway struct {
	Upstream       Addresses     `yaml:"upstream" flag:"upstream HOST:PORT,..." help:"bootstrap servers of the upstream cluster, as HOST:PORT,..."`
	UpstreamConfig string        `yaml:"upstream_config" flag:"upstream-config FILE" help:"Kafka client properties FILE for TLS to the upstream brokers (clients do their own SASL)"`
	UpstreamProxy  cluster.Proxy `yaml:"upstream_proxy" flag:"upstream-proxy URL" help:"URL of the http://, https:// or socks5:// proxy through which the upstream brokers are reached"`

	TargetUpstream       Addresses     `yaml:"target_upstream" flag:"target-upstream HOST:PORT,..." help:"bootstrap servers of the route's target, as HOST:PORT,...; the gateway then follows the route, and --upstream is its source"`
	TargetUpstreamConfig string        `yaml:"target_upstream_config" flag:"target-upstream-config FILE" help:"Kafka client properties FILE for TLS to the brokers of --target-upstream"`
	TargetUpstreamProxy  cluster.Proxy `yaml:"target_upstream_proxy" flag:"target-upstream-proxy URL" help:"URL of the proxy through which the brokers of --target-upstream are reached"`
	API                  string        `yaml:"api" default:"http://127.0.0.1:8080" flag:"api URL,..." help:"the mirror's API, as URL,...; list all its processes, unless a load balancer reaches them (or CAUSEWAY_API)"`
	TokenFile            string        `yaml:"token_file" flag:"token-file FILE" help:"FILE that contains the API's bearer token (or CAUSEWAY_TOKEN_FILE)"`
	APICA                string        `yaml:"api_ca" flag:"api-ca FILE" help:"PEM FILE of the CA certificates that verify the API's certificate (default: the system's CAs)"`
	Route                string        `yaml:"route" flag:"route NAME" help:"NAME of the route to follow; optional if there is only one route"`
	State                string        `yaml:"state" flag:"state DIR" help:"DIR in which the gateway stores the active cluster, so that it can restart while the mirror or the standby is down; a new gateway needs both"`

	Listen      string `yaml:"listen" default:":9092" flag:"listen HOST:PORT" help:"HOST:PORT of the bootstrap listener for clients"`
	Advertise   string `yaml:"advertise" flag:"advertise HOST" help:"HOST name, IPv4 address or IPv6 address that is advertised to clients"`
	PortRange   string `yaml:"port_range" flag:"port-range FIRST-LAST" help:"ports for the brokers, as FIRST-LAST (default: the 100 ports after the --listen port)"`
	BrokerNames string `yaml:"broker_names" flag:"broker-names HOST" help:"HOST name template with {id} for the broker ID; all brokers share the --listen port and are selected by TLS SNI"`

	TLSCert               string `yaml:"tls_cert" flag:"tls-cert FILE" help:"PEM FILE with the certificate that the gateway presents to clients"`
	TLSKey                string `yaml:"tls_key" flag:"tls-key FILE" help:"PEM FILE with the private key for --tls-cert"`
	TLSClientCA           string `yaml:"tls_client_ca" flag:"tls-client-ca FILE" help:"PEM FILE with the CA certificates that verify clients; makes client certificates mandatory"`
	AllowAnonymousClients bool   `yaml:"allow_anonymous_clients" flag:"allow-anonymous-clients" help:"let clients without a certificate use the client certificate of --upstream-config"`

	Memory                   yamlconf.Bytes    `yaml:"memory" default:"512MiB" min:"64MiB" flag:"memory SIZE" help:"memory limit for the process, as a SIZE such as 1GiB"`
	MaxConnections           int               `yaml:"max_connections" default:"10000" above:"0" flag:"max-connections" help:"maximum number of client connections, if --memory allows that many"`
	MaxConnectionsPerAddress int               `yaml:"max_connections_per_address" default:"1000" above:"0" flag:"max-connections-per-address" help:"maximum number of connections per client IP address"`
	MaxConnectionsOf         AddressLimits     `yaml:"max_connections_of" flag:"max-connections-of ADDRESS=N" help:"connection limit for one IP address, as ADDRESS=N; can be repeated"`
	MaxInFlight              int               `yaml:"max_in_flight" default:"1000" above:"0" flag:"max-in-flight" help:"maximum number of in-flight requests per connection"`
	IdleTimeout              yamlconf.Duration `yaml:"idle_timeout" default:"10m" above:"0s" flag:"idle-timeout" help:"close a connection after it has been idle for this long"`
	DrainTimeout             yamlconf.Duration `yaml:"drain_timeout" default:"30s" min:"0s" flag:"drain-timeout" help:"how long to wait for in-flight requests at shutdown"`

	Metrics   string `yaml:"metrics" flag:"metrics HOST:PORT" help:"HOST:PORT to serve /metrics, /healthz and /readyz on (default: disabled)"`
	LogLevel  string `yaml:"log_level" default:"info" suggest:"trace debug info warn error off" flag:"log-level LEVEL" help:"log LEVEL: trace, debug, info, warn, error or off"`
	LogFormat string `yaml:"log_format" default:"text" suggest:"text json" flag:"log-format FORMAT" help:"log FORMAT: text or json"`
}

// DefaultGateway returns the default configuration of a gateway.
func DefaultGateway() Gateway {
	var g Gateway
	setDefaults(&g)
	return g
}

// Keys returns all keys, in the order of their declaration.
func (g *Gateway) Keys() []Key { return keysOf("", g) }

// Load reads a YAML file into g. It returns the flags of the keys that the file sets, even to an empty string.
func (g *Gateway) Load(path string) (flags []string, err error) {
	var written map[string]any
	if err = LoadInto(path, g, &written); err != nil {
		return nil, err
	}
	for _, key := range g.Keys() {
		if written[key.Name] != nil {
			flag, _, _ := key.Flag()
			flags = append(flags, flag)
		}
	}
	return flags, nil
}

// ValidateLimits checks the keys against their tags. Package gateway checks the rules that involve several keys.
func (g *Gateway) ValidateLimits() error {
	var errs []error
	for _, key := range g.Keys() {
		flag, _, _ := key.Flag()
		errs = append(errs, key.validate("--"+flag))
	}
	return errors.Join(errs...)
}

// Log returns the log settings.
func (g *Gateway) Log() *Log { return &Log{Level: g.LogLevel, Format: g.LogFormat} }

// Addresses is a list of HOST:PORT. Its flag takes the whole list, separated by commas.
type Addresses []string

// AddressLimits holds connection limits by client IP address. Its flag takes ADDRESS=N, and can be repeated.
type AddressLimits map[string]int

// ParseAddressLimits parses the values of the flag. Canonical validates the result.
func ParseAddressLimits(values []string) (AddressLimits, error) {
	var errs []error
	limits := AddressLimits{}
	for _, value := range values {
		address, text, _ := strings.Cut(value, "=")
		limit, err := strconv.Atoi(text)
		if err != nil {
			errs = append(errs, invalidAddressLimit(value))
			continue
		}
		limits[address] = limit
	}
	return limits, errors.Join(errs...)
}

// Canonical validates the limits. It returns them with each address in the form that the remote address of a connection
// has.
func (l AddressLimits) Canonical() (map[string]int, error) {
	var errs []error
	limits := map[string]int{}
	for _, text := range sortedKeys(l) {
		address, err := netip.ParseAddr(text)
		if err != nil || l[text] < 0 {
			errs = append(errs, invalidAddressLimit(text+"="+strconv.Itoa(l[text])))
			continue
		}
		limits[address.Unmap().String()] = l[text]
	}
	return limits, errors.Join(errs...)
}

func invalidAddressLimit(value string) error {
	return InvalidValue("--max-connections-of", value, "must be IP=N, where N is 0 or greater")
}
