package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/gateway"
	"github.com/causeway-mirror/causeway/internal/kv/bolt"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

// gatewayCommand holds the flags of `causeway gateway`.
type gatewayCommand struct {
	settingFlags // only --config and the log flags are registered

	api   apiFlags
	state string
	cfg   gatewayConfig
}

func newGateway(stdout, stderr io.Writer) *cobra.Command {
	c := &gatewayCommand{cfg: gatewayConfig{Proxy: gateway.DefaultConfig(), Listen: ":9092"}}
	cmd := &cobra.Command{
		Use:   "gateway",
		Short: "Proxy a Kafka cluster through one host, and move its clients at each cutover of a route",
		Args:  argsFromUsage,
	}
	cmd.RunE = action(func(ctx context.Context) error {
		err := c.run(ctx, stdout, stderr) // this call may set --log-format from the configuration file
		return program.WithLogFormat(c.text("log-format"), err)
	})
	set := cmd.Flags()
	set.StringVar(&c.config, "config", "", "YAML configuration `FILE`; keys are the flag names with _ instead of -, and flags override it")
	set.String("upstream", "", "bootstrap servers of the upstream cluster, as `HOST:PORT,...`")
	set.String("upstream-config", "", "Kafka client properties `FILE` for TLS to the upstream brokers (clients do their own SASL)")
	set.String("target-upstream", "", "bootstrap servers of the route's target, as `HOST:PORT,...`; the gateway then follows the route, and --upstream is its source")
	set.String("target-upstream-config", "", "Kafka client properties `FILE` for TLS to the brokers of --target-upstream")
	c.api.registerConnection(cmd)
	cmd.Flag("api").Usage = "the mirror's API, as `URL,...`; list all its processes, unless a load balancer reaches them (or CAUSEWAY_API)"
	set.StringVar(&c.cfg.Proxy.Follow.Route, "route", "", "`NAME` of the route to follow; optional if there is only one route")
	set.StringVar(&c.state, "state", "", "`DIR` in which the gateway stores the active cluster, so that it can start while the mirror is down")
	set.StringVar(&c.cfg.Listen, "listen", c.cfg.Listen, "`HOST:PORT` of the bootstrap listener for clients")
	set.StringVar(&c.cfg.Proxy.Advertise, "advertise", "", "`HOST` name that is advertised to clients")
	set.StringVar(&c.cfg.PortRange, "port-range", "", "ports for the brokers, as `FIRST-LAST` (default: the 100 ports after the --listen port)")
	set.StringVar(&c.cfg.Proxy.Names, "broker-names", "", "`HOST` name template with {id} for the broker ID; all brokers share the --listen port and are selected by TLS SNI")
	set.StringVar(&c.cfg.Proxy.TLS.CertFile, "tls-cert", "", "PEM `FILE` with the certificate that the gateway presents to clients")
	set.StringVar(&c.cfg.Proxy.TLS.KeyFile, "tls-key", "", "PEM `FILE` with the private key for --tls-cert")
	set.StringVar(&c.cfg.Proxy.TLS.ClientCAFile, "tls-client-ca", "", "PEM `FILE` with the CA certificates that verify clients; makes client certificates mandatory")
	set.BoolVar(&c.cfg.Proxy.AllowAnonymousClients, "allow-anonymous-clients", false,
		"let clients without a certificate use the client certificate of --upstream-config")
	set.IntVar(&c.cfg.Proxy.Connections.Total, "max-connections", c.cfg.Proxy.Connections.Total, "maximum number of client connections")
	set.IntVar(&c.cfg.Proxy.Connections.PerAddress, "max-connections-per-address", c.cfg.Proxy.Connections.PerAddress, "maximum number of connections per client IP address")
	set.StringArrayVar(&c.cfg.AddressQuotas, "max-connections-of", nil, "connection limit for one IP address, as `ADDRESS=N`; can be repeated")
	set.IntVar(&c.cfg.Proxy.MaxInFlight, "max-in-flight", c.cfg.Proxy.MaxInFlight, "maximum number of in-flight requests per connection")
	set.DurationVar(&c.cfg.Proxy.IdleTimeout, "idle-timeout", c.cfg.Proxy.IdleTimeout, "close a connection after it has been idle for this long")
	set.DurationVar(&c.cfg.Proxy.DrainTimeout, "drain-timeout", c.cfg.Proxy.DrainTimeout, "how long to wait for in-flight requests at shutdown")
	set.StringVar(&c.cfg.Metrics, "metrics", "", "`HOST:PORT` to serve /metrics, /healthz and /readyz on (default: disabled)")
	c.register(cmd, "log-level", "log-format")
	return cmd
}

func (c *gatewayCommand) run(ctx context.Context, stdout, stderr io.Writer) error {
	if c.config != "" {
		if err := readGatewayFile(c.config, c.set); err != nil {
			return err
		}
	}
	f := config.File{Log: config.Log{Level: c.text("log-level"), Format: c.text("log-format")}}
	follow := &c.cfg.Proxy.Follow
	c.cfg.Proxy.Upstream.Name, follow.Target.Name = "upstream", "target-upstream"
	upstreamErr := errors.Join(c.applyCluster(&c.cfg.Proxy.Upstream, "upstream"), c.applyCluster(&follow.Target, "target-upstream"))
	for _, name := range []string{"target-upstream-config", "api", "route", "state"} {
		if c.isSet(name) && len(follow.Target.Bootstrap) == 0 {
			upstreamErr = errors.Join(upstreamErr, config.InvalidValue("--target-upstream", "", "is required with --"+name))
		}
	}
	quotas, quotasErr := c.cfg.quotas()
	ports, portsErr := c.cfg.brokerPorts()
	if err := errors.Join(upstreamErr, quotasErr, portsErr, c.cfg.Proxy.Validate(), c.cfg.Proxy.TLS.Check(), f.Log.Validate()); err != nil {
		return err
	}
	c.cfg.Proxy.Connections.Overrides = quotas
	screen, logs, finish := openConsole(c.text("log-format"), stdout, stderr)
	defer finish()
	deps := gateway.Deps{Log: f.Log.Logger("causeway", logs), Route: cmp.Or(follow.Route, "gateway")}
	if len(follow.Target.Bootstrap) > 0 {
		var mirror apiPool
		defer mirror.close()
		if err := mirror.open(c.api); err != nil {
			return err
		}
		deps.Report = mirror.report
	}
	if c.state != "" {
		store, err := bolt.Open(c.state)
		if err != nil {
			return config.InvalidValue("--state", c.state, err.Error())
		}
		defer store.Close()
		deps.State = store
	} else if deps.Report != nil {
		deps.Log.Warn("without --state, the gateway cannot start while the mirror is down")
	}
	return serveGateway(ctx, c.cfg, ports, deps, screen.printf)
}

// apiPool has a client for each URL in --api. Any process of the mirror forwards a report to the leader.
type apiPool []*client.Client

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
		*p = append(*p, one)
	}
	return nil
}

func (p *apiPool) close() {
	for _, one := range *p {
		one.Close()
	}
}

// report implements gateway.Deps.Report. It tries each URL once, starting with the one that has responded last.
func (p *apiPool) report(ctx context.Context, name string, r *clientswitch.Report) (_ *clientswitch.Directive, errs error) {
	for range *p {
		d, err := (*p)[0].ForRoute(name).ReportGateway(ctx, r)
		if err == nil || errors.Is(ctx.Err(), context.Canceled) {
			return d, err
		}
		*p, errs = append((*p)[1:], (*p)[0]), errors.Join(errs, err)
		if ctx.Err() != nil {
			break
		}
	}
	return nil, errs
}

// gatewayFile is the gateway's configuration file. Its keys are the flag names with _ instead of -.
type gatewayFile struct {
	Upstream         []string           `yaml:"upstream"`
	UpstreamConfig   *string            `yaml:"upstream_config"`
	TargetUpstream   []string           `yaml:"target_upstream"`
	TargetConfig     *string            `yaml:"target_upstream_config"`
	API              *string            `yaml:"api"`
	TokenFile        *string            `yaml:"token_file"`
	APICA            *string            `yaml:"api_ca"`
	Route            *string            `yaml:"route"`
	State            *string            `yaml:"state"`
	Listen           *string            `yaml:"listen"`
	Advertise        *string            `yaml:"advertise"`
	PortRange        *string            `yaml:"port_range"`
	BrokerNames      *string            `yaml:"broker_names"`
	TLSCert          *string            `yaml:"tls_cert"`
	TLSKey           *string            `yaml:"tls_key"`
	TLSClientCA      *string            `yaml:"tls_client_ca"`
	AllowAnonymous   *bool              `yaml:"allow_anonymous_clients"`
	MaxConnections   *int               `yaml:"max_connections"`
	PerAddress       *int               `yaml:"max_connections_per_address"`
	MaxConnectionsOf map[string]int     `yaml:"max_connections_of"`
	MaxInFlight      *int               `yaml:"max_in_flight"`
	IdleTimeout      *yamlconf.Duration `yaml:"idle_timeout"`
	DrainTimeout     *yamlconf.Duration `yaml:"drain_timeout"`
	Metrics          *string            `yaml:"metrics"`
	LogLevel         *string            `yaml:"log_level"`
	LogFormat        *string            `yaml:"log_format"`
}

// readGatewayFile sets flags from the configuration file. Flags that were set on the command line keep their values.
func readGatewayFile(path string, flags *pflag.FlagSet) error {
	var file gatewayFile
	if err := config.LoadInto(path, &file); err != nil {
		return err
	}
	all := reflect.ValueOf(file)
	for i := range all.NumField() {
		key := all.Type().Field(i).Tag.Get("yaml")
		name := strings.ReplaceAll(key, "_", "-")
		if all.Field(i).IsZero() || flags.Changed(name) {
			continue
		}
		for _, value := range flagValues(all.Field(i)) {
			if err := flags.Set(name, value); err != nil {
				return config.InvalidValue(key, value, err.Error())
			}
		}
	}
	return nil
}

// flagValues converts a field of gatewayFile to flag values. A repeatable flag can have several.
func flagValues(field reflect.Value) (values []string) {
	switch value := field.Interface().(type) {
	case []string:
		return []string{strings.Join(value, ",")}
	case map[string]int:
		for _, address := range slices.Sorted(maps.Keys(value)) {
			values = append(values, address+"="+strconv.Itoa(value[address]))
		}
		return values
	case *yamlconf.Duration:
		return []string{value.Duration().String()}
	}
	return []string{fmt.Sprint(field.Elem())}
}

// gatewayConfig holds the settings of a gateway process. Validation errors refer to the settings by their command-line flags.
type gatewayConfig struct {
	Proxy         gateway.Config
	Listen        string   // HOST:PORT of the bootstrap listener
	PortRange     string   // FIRST-LAST range of broker ports; if empty, the ports after the Listen port
	Metrics       string   // HOST:PORT of /metrics and /healthz; empty for none
	AddressQuotas []string // connection quotas for individual clients, as ADDRESS=N
}

// serveGateway serves clients until ctx is canceled. Once the ports are open, it calls the function announce to print their
// addresses.
func serveGateway(ctx context.Context, cfg gatewayConfig, ports portRange, deps gateway.Deps, announce func(format string, args ...any)) error {
	l, err := cfg.open(ctx, ports)
	if err != nil {
		return err
	}
	if (cfg.Proxy.Upstream.TLS.HasClientCertificate() || cfg.Proxy.Follow.Target.TLS.HasClientCertificate()) && cfg.Proxy.TLS.ClientCAFile == "" {
		deps.Log.Warn("anonymous clients are authenticated to the brokers with the gateway's client certificate", "listen", cfg.Listen)
	}
	reg := prometheus.NewRegistry()
	reg.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	host, _ := os.Hostname()
	_, port, _ := net.SplitHostPort(l.bootstrap.Addr().String()) // a TCP listener always has a port
	cfg.Proxy.Follow.ID = cmp.Or(host, cfg.Proxy.Advertise) + ":" + port
	deps.Reg = reg
	g := gateway.New(cfg.Proxy, deps)
	upstreams := strings.Join(cfg.Proxy.Upstream.Bootstrap, ",")
	if deps.Report != nil {
		upstreams += "|" + strings.Join(cfg.Proxy.Follow.Target.Bootstrap, ",")
	}
	announce("proxying %s on %s, advertised as %s", upstreams, l.bootstrap.Addr(), cfg.advertised(l))
	group, ctx := errgroup.WithContext(ctx) // stop the gateway if the metrics server fails
	if l.metrics != nil {
		announce("metrics at http://%s/metrics", l.metrics.Addr())
		group.Go(func() error { return serveGatewayMetrics(ctx, l.metrics, reg, g.Ready, deps.Log) })
	}
	group.Go(func() error { return g.Run(ctx, l.bootstrap, l.brokers) })
	return group.Wait()
}

// serveGatewayMetrics serves /metrics, /healthz and /readyz until ctx is canceled.
func serveGatewayMetrics(ctx context.Context, l net.Listener, reg *prometheus.Registry, ready func() bool, log hclog.Logger) error {
	const timeout = 10 * time.Second
	mux := http.NewServeMux()
	hosts := api.NewHostFilter(l.Addr(), nil)
	metrics := promhttp.HandlerFor(reg, promhttp.HandlerOpts{})
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) {
		if !hosts.AllowsScrape(r) {
			http.Error(w, "host not allowed; use localhost or an IP address", http.StatusForbidden)
			return
		}
		metrics.ServeHTTP(w, r)
	})
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ok\n") })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if !ready() {
			http.Error(w, "the active cluster is not known, because the mirror's API has not responded", http.StatusServiceUnavailable)
			return
		}
		_, _ = io.WriteString(w, "ok\n")
	})
	server := &http.Server{
		Handler:           mux,
		ReadHeaderTimeout: timeout,
		WriteTimeout:      timeout,
		ErrorLog:          log.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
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
		l, err := program.HostOf(ctx).Listen(ctx, "tcp", at)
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
