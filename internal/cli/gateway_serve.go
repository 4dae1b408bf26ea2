package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/gateway"
)

// gatewayConfig holds the settings of a gateway process. Validation errors refer to the settings by their command-line flags.
type gatewayConfig struct {
	Proxy         gateway.Config
	Listen        string   // HOST:PORT of the bootstrap listener
	PortRange     string   // FIRST-LAST range of broker ports; if empty, the ports after the Listen port
	Metrics       string   // HOST:PORT of /metrics and /healthz; empty for none
	AddressQuotas []string // connection quotas for individual clients, as ADDRESS=N
}

// defaultGatewayConfig returns the defaults. The upstream cluster and the advertised host have no default.
func defaultGatewayConfig() gatewayConfig {
	return gatewayConfig{Proxy: gateway.DefaultConfig(), Listen: ":9092"}
}

// Validate reports all invalid settings at once.
func (c *gatewayConfig) Validate() error {
	_, quotasErr := c.quotas()
	_, portsErr := c.brokerPorts()
	return errors.Join(quotasErr, portsErr, c.Proxy.Validate(), c.Proxy.TLS.Check())
}

// serveGateway serves clients until ctx is canceled. Once the ports are open, it calls the function announce to print their
// addresses.
func serveGateway(ctx context.Context, cfg gatewayConfig, log hclog.Logger, announce func(format string, args ...any)) error {
	quotas, quotasErr := cfg.quotas()
	ports, portsErr := cfg.brokerPorts()
	if err := errors.Join(quotasErr, portsErr); err != nil {
		return err
	}
	cfg.Proxy.Connections.Overrides = quotas
	l, err := cfg.open(ctx, ports)
	if err != nil {
		return err
	}
	if cfg.Proxy.Upstream.TLS.HasClientCertificate() && cfg.Proxy.TLS.ClientCAFile == "" {
		log.Warn("anonymous clients are authenticated to the brokers with the gateway's client certificate", "listen", cfg.Listen)
	}
	reg := prometheus.NewRegistry()
	reg.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	g := gateway.New(cfg.Proxy, gateway.Deps{Log: log, Reg: reg, Route: "gateway"})
	announce("proxying %s on %s, advertised as %s", strings.Join(cfg.Proxy.Upstream.Bootstrap, ","), l.bootstrap.Addr(), cfg.advertised(l))
	group, ctx := errgroup.WithContext(ctx) // stop the gateway if the metrics server fails
	if l.metrics != nil {
		announce("metrics at http://%s/metrics", l.metrics.Addr())
		group.Go(func() error { return serveGatewayMetrics(ctx, l.metrics, reg, log) })
	}
	group.Go(func() error { return g.Run(ctx, l.bootstrap, l.brokers) })
	return group.Wait()
}

// serveGatewayMetrics serves /metrics and /healthz until ctx is canceled.
func serveGatewayMetrics(ctx context.Context, l net.Listener, reg *prometheus.Registry, log hclog.Logger) error {
	const timeout = 10 * time.Second
	mux := http.NewServeMux()
	hosts, metrics := api.NewHostFilter(l.Addr(), nil), promhttp.HandlerFor(reg, promhttp.HandlerOpts{})
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) {
		if !hosts.Allows(r) {
			http.Error(w, "host not allowed; use localhost or an IP address", http.StatusForbidden)
			return
		}
		metrics.ServeHTTP(w, r)
	})
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ok\n") })
	server := &http.Server{
		Handler: mux, ReadHeaderTimeout: timeout, WriteTimeout: timeout,
		ErrorLog: log.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
	}
	closing := context.AfterFunc(ctx, func() { _ = server.Close() })
	defer closing()
	if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve metrics: %w", err)
	}
	return nil
}

const (
	defaultBrokerPorts = 100 // the number of broker ports if --port-range is not set
	lastPort           = 65535
)

// quotas parses AddressQuotas.
func (c *gatewayConfig) quotas() (map[string]int, error) {
	var errs []error
	quotas := map[string]int{}
	for _, text := range c.AddressQuotas {
		host, number, _ := strings.Cut(text, "=")
		address, errAddress := netip.ParseAddr(host)
		n, errNumber := strconv.Atoi(number)
		if errAddress != nil || errNumber != nil || n < 0 {
			errs = append(errs, config.InvalidValue("--max-connections-of", text, "must be IP=N, where N is 0 or greater"))
			continue
		}
		quotas[address.String()] = n // use the canonical form of the IP address, so that it matches the remote address of a connection
	}
	return quotas, errors.Join(errs...)
}

// portRange is the range of broker ports. The zero value means that any free ports may be used.
type portRange struct{ first, last int }

// String returns the range in the format of --port-range.
func (b portRange) String() string { return fmt.Sprintf("%d-%d", b.first, b.last) }

// brokerPorts reads --port-range.
func (c *gatewayConfig) brokerPorts() (b portRange, err error) {
	_, text, _ := net.SplitHostPort(c.Listen) // an invalid address is reported later, when the port is opened
	bootstrapPort, _ := strconv.Atoi(text)
	switch {
	case c.Proxy.Names != "" && c.PortRange != "":
		return b, config.InvalidValue("--port-range", c.PortRange, "cannot be used with --broker-names, where all brokers share one port")
	case c.PortRange == "" && bootstrapPort == 0:
		return b, nil
	case c.PortRange == "" && c.Proxy.Names == "" && bootstrapPort >= lastPort:
		return b, config.InvalidValue("--listen", c.Listen, "leaves no higher ports for the brokers; set --port-range")
	case c.PortRange == "":
		return portRange{bootstrapPort + 1, min(bootstrapPort+defaultBrokerPorts, lastPort)}, nil
	}
	first, last, _ := strings.Cut(c.PortRange, "-")
	low, errLow := strconv.ParseUint(first, 10, 16)
	high, errHigh := strconv.ParseUint(last, 10, 16)
	b = portRange{int(low), int(high)}
	if errLow != nil || errHigh != nil || b.first == 0 || b.last < b.first {
		return b, config.InvalidValue("--port-range", c.PortRange, "must be FIRST-LAST, where FIRST is not greater than LAST")
	}
	if bootstrapPort >= b.first && bootstrapPort <= b.last {
		return b, config.InvalidValue("--port-range", c.PortRange, fmt.Sprintf("must not include the bootstrap port %d", bootstrapPort))
	}
	return b, nil
}

// gatewayListeners are the sockets of a gateway.
type gatewayListeners struct {
	bootstrap net.Listener
	brokers   []net.Listener // empty if --broker-names is set
	metrics   net.Listener   // nil if --metrics is not set
}

// open opens all ports. If a port cannot be opened, open closes the other ports and reports every failure.
func (c *gatewayConfig) open(ctx context.Context, b portRange) (d gatewayListeners, err error) {
	var all []net.Listener
	var errs []error
	listen := func(flag, value, at string) net.Listener {
		l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", at)
		if err != nil {
			errs = append(errs, config.InvalidValue(flag, value, err.Error()))
			return nil
		}
		all = append(all, l)
		return l
	}
	d.bootstrap = listen("--listen", c.Listen, c.Listen)
	host, _, _ := net.SplitHostPort(c.Listen) // an invalid address has just been reported
	switch {
	case d.bootstrap == nil: // the host may be wrong, and opening the other ports would only repeat the error
	case c.Proxy.Names != "":
	case b == portRange{}:
		for range defaultBrokerPorts {
			d.brokers = append(d.brokers, listen("--listen", c.Listen, net.JoinHostPort(host, "0")))
		}
	default:
		for port := b.first; port <= b.last; port++ {
			d.brokers = append(d.brokers, listen("--port-range", b.String(), net.JoinHostPort(host, strconv.Itoa(port))))
		}
	}
	if c.Metrics != "" {
		d.metrics = listen("--metrics", c.Metrics, c.Metrics)
	}
	if err = errors.Join(errs...); err != nil {
		for _, l := range all {
			_ = l.Close() // the listener was never used, so the error does not matter
		}
	}
	return d, err
}

// advertised describes the addresses that are advertised to clients.
func (c *gatewayConfig) advertised(d gatewayListeners) string {
	if c.Proxy.Names != "" {
		return c.Proxy.Names
	}
	at := func(l net.Listener) string {
		_, port, _ := net.SplitHostPort(l.Addr().String()) // a TCP listener always has a port
		return port
	}
	return fmt.Sprintf("%s:%s, brokers at %s to %s", c.Proxy.Advertise, at(d.bootstrap), at(d.brokers[0]), at(d.brokers[len(d.brokers)-1]))
}
