package gateway

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/api"
	proxy "github.com/causeway-mirror/causeway/internal/gateway"
)

// Config holds the settings of a gateway process. Validation errors refer to the settings by their command-line flags.
type Config struct {
	Proxy         proxy.Config
	Listen        string   // HOST:PORT of the bootstrap listener
	PortRange     string   // FIRST-LAST range of broker ports; if empty, the ports after the Listen port
	Metrics       string   // HOST:PORT of /metrics and /healthz; empty for none
	AddressQuotas []string // connection quotas for individual clients, as ADDRESS=N
}

// DefaultConfig returns the defaults. The upstream cluster and the advertised host have no default.
func DefaultConfig() Config { return Config{Proxy: proxy.DefaultConfig(), Listen: ":9092"} }

// Validate reports all invalid settings at once.
func (c *Config) Validate() error {
	_, quotasErr := c.quotas()
	_, portsErr := c.portBounds()
	return errors.Join(quotasErr, portsErr, c.Proxy.Validate(), c.Proxy.TLS.Check())
}

// Run serves clients until ctx is canceled. Once the ports are open, it calls the function announce to print their
// addresses.
func Run(ctx context.Context, cfg Config, log hclog.Logger, announce func(format string, args ...any)) error {
	quotas, quotasErr := cfg.quotas()
	ports, portsErr := cfg.portBounds()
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
	g := proxy.New(cfg.Proxy, proxy.Deps{Log: log, Reg: reg, Route: "gateway"})
	announce("proxying %s on %s, advertised as %s", strings.Join(cfg.Proxy.Upstream.Bootstrap, ","), l.bootstrap.Addr(), cfg.advertised(l))
	group, ctx := errgroup.WithContext(ctx) // stop the gateway if the metrics server fails
	if l.metrics != nil {
		announce("metrics at http://%s/metrics", l.metrics.Addr())
		group.Go(func() error { return serveMetrics(ctx, l.metrics, reg, log) })
	}
	group.Go(func() error { return g.Run(ctx, l.bootstrap, l.brokers) })
	return group.Wait()
}

// serveMetrics serves /metrics and /healthz until ctx is canceled.
func serveMetrics(ctx context.Context, l net.Listener, reg *prometheus.Registry, log hclog.Logger) error {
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
