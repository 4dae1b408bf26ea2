package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/gateway"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/internal/kv/bolt"
	"github.com/causeway-mirror/causeway/internal/network"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/state/convert"
)

// gatewayCommand is `causeway gateway`. The struct tags of config.Gateway declare its flags.
type gatewayCommand struct {
	cmd      *cobra.Command
	path     string // of the configuration file
	settings config.Gateway
	inFile   []string // the flags whose keys the file sets
}

func newGateway(stdout, stderr io.Writer) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "gateway",
		Short: "Proxy a Kafka cluster through one host, and move its clients at each cutover of a route",
		Args:  argsFromUsage,
	}
	command := &gatewayCommand{cmd: cmd, settings: config.DefaultGateway()}
	cmd.RunE = action(func(ctx context.Context) error {
		err := command.run(ctx, stdout, stderr) // this call loads the log format
		return program.WithLogFormat(command.settings.LogFormat, err)
	})

	cmd.Flags().StringVar(&command.path, "config", "",
		"YAML configuration `FILE`; keys are the flag names with _ instead of -, and flags override it")
	for _, key := range command.settings.Keys() {
		addKeyFlag(cmd, key)
	}
	return cmd
}

// limitGatewayMemory is replaced by tests, like limitMemory.
var limitGatewayMemory = debug.SetMemoryLimit

func (c *gatewayCommand) run(ctx context.Context, stdout, stderr io.Writer) error {
	proxy, ports, err := c.load()
	if err != nil {
		return err
	}
	if !program.HostOf(ctx).SharesRuntime {
		// The runtime's limit is soft: the heap exceeds it while a collection runs.
		limitGatewayMemory(proxy.Memory - proxy.Memory/8)
	}
	settings := &c.settings
	screen, logs, finish := openConsole(settings.LogFormat, stdout, stderr)
	defer finish()

	deps := gateway.Deps{Log: settings.Log().Logger("causeway", logs), Route: cmp.Or(settings.Route, "gateway")}
	if len(proxy.Follow.Target.Bootstrap) > 0 {
		var mirror apiPool
		defer mirror.close()
		connection := apiFlags{
			cmd:       c.cmd,
			url:       settings.API,
			tokenFile: settings.TokenFile,
			caFile:    settings.APICA,
			log:       settings.Log(),
		}
		if err := mirror.open(connection); err != nil {
			return err
		}
		deps.Report = mirror.report
	}

	if settings.State != "" {
		store, err := bolt.Open(settings.State)
		if errors.Is(err, kv.ErrDamaged) {
			err = fmt.Errorf("%w; do not restore the directory from a backup; delete it, start the gateway, "+
				"and remove its earlier instance with `causeway gateways remove`", err)
		}
		if err != nil {
			return config.InvalidValue("--state", settings.State, err.Error())
		}
		defer store.Close()
		if err = convert.Gateway(ctx, store, settings.State); err != nil {
			return config.InvalidValue("--state", settings.State, err.Error())
		}
		deps.State = store
	} else if deps.Report != nil {
		deps.Log.Warn("without --state, the gateway cannot start while the mirror or the standby is down")
	}

	listeners, err := openGatewayListeners(ctx, settings, ports)
	if err != nil {
		return err
	}
	hasCertificate := proxy.Upstream.TLS.HasClientCertificate() || proxy.Follow.Target.TLS.HasClientCertificate()
	if hasCertificate && settings.TLSClientCA == "" {
		deps.Log.Warn("anonymous clients are authenticated to the brokers with the gateway's client certificate",
			"listen", settings.Listen)
	}
	if proxy.MaxConnections() < proxy.Connections.Total {
		deps.Log.Info("the memory limit allows fewer connections than --max-connections; raise --memory for more",
			"connections", proxy.MaxConnections(), "memory_mib", proxy.Memory>>20)
	}
	return serveGateway(ctx, proxy, listeners, deps, screen.printf)
}

// load completes and validates the settings. A flag overrides the file, and the file overrides the environment.
func (c *gatewayCommand) load() (gateway.Config, portRange, error) {
	settings := &c.settings
	settings.API = cmp.Or(os.Getenv("CAUSEWAY_API"), settings.API)
	settings.TokenFile = os.Getenv("CAUSEWAY_TOKEN_FILE")

	var fileErr error
	if c.path != "" {
		c.inFile, fileErr = settings.Load(c.path)
	}
	var errs []error
	for _, key := range settings.Keys() { // even after an error, which is printed in the format of --log-format
		errs = append(errs, applyKeyFlag(c.cmd.Flags(), key))
	}
	if fileErr != nil {
		return gateway.Config{}, portRange{}, fileErr
	}

	proxy, proxyErr := c.proxyConfig()
	ports, portsErr := brokerPorts(settings)
	errs = append(errs, proxyErr, portsErr, proxy.Validate(), settings.ValidateLimits(), proxy.TLS.Check(),
		settings.Log().Validate())
	return proxy, ports, errors.Join(errs...)
}

// isSet reports whether the command line sets a flag, or the file sets its key.
func (c *gatewayCommand) isSet(flag string) bool {
	return c.cmd.Flags().Changed(flag) || slices.Contains(c.inFile, flag)
}

// proxyConfig converts the settings, and reads the properties files. It returns a result even if there are errors.
func (c *gatewayCommand) proxyConfig() (gateway.Config, error) {
	settings := &c.settings
	source, sourceErr := c.upstream("upstream", settings.Upstream, settings.UpstreamConfig)
	target, targetErr := c.upstream("target-upstream", settings.TargetUpstream, settings.TargetUpstreamConfig)
	source.Proxy = settings.UpstreamProxy
	target.Proxy = settings.TargetUpstreamProxy
	errs := []error{sourceErr, targetErr}
	for _, flag := range []string{"target-upstream-config", "target-upstream-proxy", "api", "route", "state"} {
		if c.isSet(flag) && len(target.Bootstrap) == 0 {
			errs = append(errs, config.InvalidValue("--target-upstream", "", "is required with --"+flag))
		}
	}
	overrides, err := settings.MaxConnectionsOf.Canonical()
	errs = append(errs, err)

	proxy := gateway.DefaultConfig()
	proxy.Upstream = source
	proxy.Follow.Target = target
	proxy.Follow.Route = settings.Route
	proxy.Advertise = settings.Advertise
	proxy.Names = settings.BrokerNames
	proxy.TLS = gateway.TLS{CertFile: settings.TLSCert, KeyFile: settings.TLSKey, ClientCAFile: settings.TLSClientCA}
	proxy.AllowAnonymousClients = settings.AllowAnonymousClients
	proxy.Connections.Total = settings.MaxConnections
	proxy.Connections.PerAddress = settings.MaxConnectionsPerAddress
	proxy.Connections.Overrides = overrides
	proxy.Memory = int64(settings.Memory)
	proxy.MaxInFlight = settings.MaxInFlight
	proxy.IdleTimeout = settings.IdleTimeout.Duration()
	proxy.DrainTimeout = settings.DrainTimeout.Duration()
	return proxy, errors.Join(errs...)
}

// upstream returns the cluster of the flags --NAME and --NAME-config.
func (c *gatewayCommand) upstream(name string, servers config.Addresses, properties string) (cluster.Config, error) {
	// In the file, one item of the list may hold several servers.
	upstream := cluster.Config{Name: name, Bootstrap: splitList(strings.Join(servers, ","))}
	if !c.isSet(name + "-config") {
		return upstream, nil
	}
	_, err := applyProperties(&upstream, name+"-config", properties, c.isSet(name))
	return upstream, err
}

// apiPool has a client for each URL in --api. Any process of the mirror forwards a report to the leader.
type apiPool struct {
	clients []*client.Client
}

// poolDialTimeout allows for one retransmission of the TCP SYN.
const poolDialTimeout = 1500 * time.Millisecond

func (p *apiPool) open(flags apiFlags) error {
	if strings.Contains(flags.url, ",") { // the URLs of a lost site must not make the gateway unresponsive
		flags.dialTimeout = poolDialTimeout
	}
	for address := range strings.SplitSeq(flags.url, ",") {
		flags.url = strings.TrimSpace(address)
		one, err := flags.open()
		if err != nil {
			return err
		}
		p.clients = append(p.clients, one)
	}
	return nil
}

func (p *apiPool) close() {
	for _, one := range p.clients {
		one.Close()
	}
}

// report implements gateway.Deps.Report. It tries each URL once, starting with the one that has responded last.
func (p *apiPool) report(ctx context.Context, name string, r *clientswitch.Report) (_ *clientswitch.Directive, errs error) {
	for range p.clients {
		d, err := p.clients[0].ForRoute(name).ReportGateway(ctx, r)
		if err == nil || errors.Is(ctx.Err(), context.Canceled) {
			return d, err
		}
		p.clients = append(p.clients[1:], p.clients[0])
		errs = errors.Join(errs, err)
		if ctx.Err() != nil {
			break
		}
	}
	return nil, errs
}

// serveGateway prints the addresses of the listeners with announce, and serves clients until ctx is canceled.
func serveGateway(
	ctx context.Context, cfg gateway.Config, listeners gatewayListeners, deps gateway.Deps,
	announce func(format string, args ...any),
) error {
	reg := prometheus.NewRegistry()
	reg.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	host, _ := os.Hostname()
	_, port, _ := net.SplitHostPort(listeners.bootstrap.Addr().String()) // a TCP listener always has a port
	cfg.Follow.ID = net.JoinHostPort(cmp.Or(host, cfg.AdvertisedHost()), port)
	deps.Reg = reg
	g := gateway.New(cfg, deps)

	upstreams := strings.Join(cfg.Upstream.Bootstrap, ",")
	if deps.Report != nil {
		upstreams += "|" + strings.Join(cfg.Follow.Target.Bootstrap, ",")
	}
	announce("proxying %s on %s, advertised as %s", upstreams, listeners.bootstrap.Addr(), listeners.advertised(&cfg))
	group, ctx := errgroup.WithContext(ctx) // stop the gateway if the metrics server fails
	if listeners.metrics != nil {
		announce("metrics at http://%s/metrics", listeners.metrics.Addr())
		group.Go(func() error { return serveGatewayMetrics(ctx, listeners.metrics, reg, g.Ready, deps.Log) })
	}
	group.Go(func() error { return g.Run(ctx, listeners.bootstrap, listeners.brokers) })
	return group.Wait()
}

// serveGatewayMetrics serves /metrics, /healthz and /readyz until ctx is canceled.
func serveGatewayMetrics(ctx context.Context, listener net.Listener, reg *prometheus.Registry, ready func() error, log hclog.Logger) error {
	const (
		timeout        = 10 * time.Second
		maxConnections = 64
		maxScrapes     = 4
		maxHeaderBytes = 4 << 10
	)
	// No connection is reserved, so a new one always replaces the oldest, and no caller can lock out the probes.
	quotas := network.Quotas{PerAddress: maxConnections, Total: maxConnections}
	listener = network.NewReservingListener(listener, quotas, network.NewMetrics("metrics", "", nil))
	mux := http.NewServeMux()
	hosts := api.NewHostFilter(listener.Addr(), nil)
	metrics := promhttp.HandlerFor(reg, promhttp.HandlerOpts{MaxRequestsInFlight: maxScrapes})
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) {
		if !hosts.AllowsScrape(r) {
			http.Error(w, "host not allowed; use localhost or an IP address", http.StatusForbidden)
			return
		}
		metrics.ServeHTTP(w, r)
	})
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ok\n") })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if err := ready(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		_, _ = io.WriteString(w, "ok\n")
	})
	server := &http.Server{
		Handler:        mux,
		MaxHeaderBytes: maxHeaderBytes,
		ConnState: func(conn net.Conn, state http.ConnState) {
			if counted, ok := conn.(*network.ReservableConn); ok && state == http.StateIdle {
				counted.EndRequest()
			}
		},
		ReadTimeout:  timeout,
		WriteTimeout: timeout,
		ErrorLog:     log.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
	}
	closing := context.AfterFunc(ctx, func() { _ = server.Close() })
	defer closing()
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve metrics: %w", err)
	}
	return nil
}
