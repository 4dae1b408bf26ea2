package gateway

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/network"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Config configures a gateway.
type Config struct {
	// Upstream is the proxied cluster: its bootstrap brokers and TLS settings. It must not set SASL, because clients
	// authenticate with their own credentials.
	Upstream cluster.Config
	// Advertise is the host name or IP address that the gateway advertises to clients. See AdvertisedHost.
	Advertise string
	// Names is a host name pattern that contains {id}. If it is set, all brokers share one port, and the TLS server
	// name (SNI) selects the broker. If it is empty, each broker has its own port.
	Names string
	// TLS configures the client-facing listeners. TLS is disabled unless a certificate is set.
	TLS TLS
	// AllowAnonymousClients lets the gateway present a client certificate to the brokers without requiring certificates
	// from its own clients (TLS.ClientCAFile). The brokers then treat every client as the principal of the gateway's
	// certificate.
	AllowAnonymousClients bool
	// Connections limits the number of client connections. Memory can lower the total (see MaxConnections).
	Connections network.Quotas
	// MaxInFlight limits the in-flight requests per connection. At the limit, the gateway stops reading from the
	// connection.
	MaxInFlight int
	// MaxRequest is the maximum request size in bytes.
	MaxRequest int
	// Memory is the memory limit of the process in bytes. All budgets are derived from it (memory.go).
	Memory int64
	// IdleTimeout is how long a connection may be idle before the gateway closes it. A connection is idle if it has no
	// request in flight, or if its transfer has stalled.
	IdleTimeout time.Duration
	// FrameTimeout limits the wait for the next bytes of a partly received request. It also limits a client's TLS
	// handshake, a wait for memory, and the delivery of a buffered response.
	FrameTimeout time.Duration
	// DrainTimeout is how long in-flight requests may take to complete during shutdown.
	DrainTimeout time.Duration
	// Follow applies to a gateway that follows a route. Upstream is then the route's source.
	Follow Follow
}

// Follow configures how a gateway follows a route.
type Follow struct {
	// Target is like Config.Upstream, for the route's target. Without bootstrap brokers, the gateway follows no route.
	Target cluster.Config
	// Route is the name of the route. It may be empty if the deployment has one route.
	Route string
	// ID identifies the gateway. It must be the same after a restart.
	ID string
	// HoldTimeout is how long a request is held before its connection is closed.
	HoldTimeout time.Duration
	// AbandonTimeout is how long the early phases of a hold last without a response of the leader.
	AbandonTimeout time.Duration
	// LateWriteWindow is the time that a broker gets to store a write whose response the gateway does not see.
	LateWriteWindow time.Duration
	// ConfirmTimeout limits how long a phase of a hold waits for the writes in flight and for LateWriteWindow.
	ConfirmTimeout time.Duration
}

// TLS names the PEM files of the client-facing listeners. They are read again for each new connection.
type TLS struct {
	CertFile, KeyFile string
	ClientCAFile      string // CAs that sign client certificates; if empty, no client certificate is requested
}

// DefaultConfig returns the defaults. They match Kafka's broker defaults where an equivalent setting exists.
func DefaultConfig() Config {
	return Config{
		Connections:  network.Quotas{PerAddress: 1000, Total: 10000},
		MaxInFlight:  1000,
		MaxRequest:   100 << 20, // socket.request.max.bytes
		Memory:       512 << 20,
		IdleTimeout:  10 * time.Minute, // connections.max.idle.ms
		FrameTimeout: 30 * time.Second,
		DrainTimeout: 30 * time.Second,
		Follow: Follow{
			HoldTimeout:     30 * time.Second,
			AbandonTimeout:  20 * time.Second,
			LateWriteWindow: clientswitch.ConfirmTimeout,
			ConfirmTimeout:  clientswitch.ConfirmTimeout,
		},
	}
}

// AdvertisedHost returns Advertise as Kafka's responses have it. An IPv6 address has no brackets there.
func (c Config) AdvertisedHost() string {
	if address, err := netip.ParseAddrPort(c.Advertise + ":0"); err == nil {
		return address.Addr().String()
	}
	return c.Advertise
}

// ConfigError describes an invalid setting.
type ConfigError struct{ Key, Value, Reason string }

// Error names the flag, value and reason.
func (e *ConfigError) Error() string { return fmt.Sprintf("--%s %q: %s", e.Key, e.Value, e.Reason) }

// Validate reports all errors at once. Each is a *ConfigError whose key is a flag name without the dashes. The
// limits of the numbers that users can set are struct tags of config.Gateway, and are not checked again.
func (c Config) Validate() error {
	var errs []error
	reject := func(invalid bool, key, value, reason string) {
		if invalid {
			errs = append(errs, &ConfigError{key, value, reason})
		}
	}
	reject(len(c.Upstream.Bootstrap) == 0, "upstream", "", "must list at least one broker as HOST:PORT")
	checkUpstream := func(key string, upstream cluster.Config) {
		for _, address := range upstream.Bootstrap {
			host, port, err := net.SplitHostPort(address)
			n, errPort := strconv.ParseUint(port, 10, 16)
			reject(err != nil || errPort != nil || host == "" || n == 0, key, address, "must be HOST:PORT")
		}
		if invalid, ok := errors.AsType[*cluster.ConfigError](upstream.Proxy.Validate()); ok {
			errs = append(errs, &ConfigError{key + "-proxy", invalid.Value, invalid.Reason + "; " + invalid.Hint})
		}
		reject(upstream.SASL.Mechanism != "", key+"-config", upstream.SASL.Mechanism,
			"must not configure SASL: clients authenticate to the brokers with their own credentials")
		reject(upstream.TLS.HasClientCertificate() && c.TLS.ClientCAFile == "" && !c.AllowAnonymousClients, "tls-client-ca", "",
			"is required because --"+key+"-config has a client certificate: anyone who can connect to the gateway would "+
				"get that certificate's permissions on the brokers; set --allow-anonymous-clients if that is intended")
	}
	checkUpstream("upstream", c.Upstream)
	checkUpstream("target-upstream", c.Follow.Target)
	sameProxy := c.Upstream.Proxy.Name() == c.Follow.Target.Proxy.Name()
	for _, address := range c.Follow.Target.Bootstrap {
		reject(sameProxy && slices.Contains(c.Upstream.Bootstrap, address), "target-upstream", address,
			"is also in --upstream, but must belong to the other cluster")
	}
	reject(route.CheckReservedName(c.Follow.Route) != nil, "route", c.Follow.Route,
		"must be a name without a direction, because a gateway follows both directions")
	reject(c.Advertise == "", "advertise", "", "must be a host name that clients can reach")
	ip, errIP := netip.ParseAddr(c.AdvertisedHost())
	reject(errIP != nil && strings.ContainsAny(c.Advertise, ":/ []"), "advertise", c.Advertise, "must be a host without a port")
	reject(ip.IsUnspecified() || ip.Zone() != "", "advertise", c.Advertise,
		"must be an address that clients can reach, without a zone")
	reject(c.Names != "" && strings.Count(c.Names, "{id}") != 1, "broker-names", c.Names, "must contain {id} exactly once")
	reject(c.Names != "" && c.TLS.CertFile == "", "broker-names", c.Names,
		"requires --tls-cert, because the TLS server name (SNI) selects the broker")
	reject((c.TLS.CertFile == "") != (c.TLS.KeyFile == ""), "tls-cert", c.TLS.CertFile, "must be set together with --tls-key")
	reject(c.TLS.ClientCAFile != "" && c.TLS.CertFile == "", "tls-client-ca", c.TLS.ClientCAFile, "requires --tls-cert")
	reject(c.MaxRequest <= 0, "max-request", strconv.Itoa(c.MaxRequest), "must be greater than 0")
	reject(c.FrameTimeout <= 0, "frame-timeout", c.FrameTimeout.String(), "must be greater than 0s")
	return errors.Join(errs...)
}
