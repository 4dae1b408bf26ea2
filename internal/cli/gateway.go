package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/config/conf"
	"github.com/causeway-mirror/causeway/internal/program"
)

// gatewayCommand holds the flags of `causeway gateway`.
type gatewayCommand struct {
	settingFlags // only --config and the log flags are registered

	cfg gatewayConfig
}

func newGateway(stdout, stderr io.Writer) *cobra.Command {
	c := &gatewayCommand{cfg: defaultGatewayConfig()}
	cmd := &cobra.Command{
		Use: "gateway", Short: "Proxy a Kafka cluster through one host, with a port or a TLS host name per broker", Args: argsFromUsage,
		Example: `  causeway gateway --upstream kafka-1:9092,kafka-2:9092 --listen :9092 --advertise gate.example.com --port-range 9100-9119
  causeway gateway --upstream kafka-1:9092 --listen :9093 --advertise kafka.lan --broker-names 'b{id}.kafka.lan' --tls-cert g.pem --tls-key g.key`,
	}
	cmd.RunE = action(func(ctx context.Context) error {
		err := c.run(ctx, stdout, stderr) // this call may set --log-format from the configuration file
		return program.WithLogFormat(c.text("log-format"), err)
	})
	set := cmd.Flags()
	set.StringVar(&c.config, "config", "", "YAML configuration `FILE`; keys are the flag names with _ instead of -, and flags override it")
	set.String("upstream", "", "bootstrap servers of the upstream cluster, as `HOST:PORT,...`")
	set.String("upstream-config", "", "Kafka client properties `FILE` for TLS to the upstream brokers (clients do their own SASL)")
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
	set.StringVar(&c.cfg.Metrics, "metrics", "", "`HOST:PORT` to serve /metrics and /healthz on (default: disabled)")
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
	c.cfg.Proxy.Upstream.Name = "upstream"
	upstreamErr := c.applyCluster(&c.cfg.Proxy.Upstream, "upstream")
	if err := errors.Join(upstreamErr, c.cfg.Validate(), f.ValidateLog()); err != nil {
		return err
	}
	screen, logs, finish := openConsole(c.text("log-format"), stdout, stderr)
	defer finish()
	return serveGateway(ctx, c.cfg, f.Logger("causeway", logs), screen.printf)
}

// gatewayFile is the gateway's configuration file. Its keys are the flag names with _ instead of -.
type gatewayFile struct {
	Upstream         []string       `yaml:"upstream"`
	UpstreamConfig   *string        `yaml:"upstream_config"`
	Listen           *string        `yaml:"listen"`
	Advertise        *string        `yaml:"advertise"`
	PortRange        *string        `yaml:"port_range"`
	BrokerNames      *string        `yaml:"broker_names"`
	TLSCert          *string        `yaml:"tls_cert"`
	TLSKey           *string        `yaml:"tls_key"`
	TLSClientCA      *string        `yaml:"tls_client_ca"`
	AllowAnonymous   *bool          `yaml:"allow_anonymous_clients"`
	MaxConnections   *int           `yaml:"max_connections"`
	PerAddress       *int           `yaml:"max_connections_per_address"`
	MaxConnectionsOf map[string]int `yaml:"max_connections_of"`
	MaxInFlight      *int           `yaml:"max_in_flight"`
	IdleTimeout      *conf.Duration `yaml:"idle_timeout"`
	DrainTimeout     *conf.Duration `yaml:"drain_timeout"`
	Metrics          *string        `yaml:"metrics"`
	LogLevel         *string        `yaml:"log_level"`
	LogFormat        *string        `yaml:"log_format"`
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
	case *conf.Duration:
		return []string{value.Duration().String()}
	}
	return []string{fmt.Sprint(field.Elem())}
}
