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

	"github.com/causeway-mirror/causeway/internal/app/gateway"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/config/conf"
)

// gatewayCommand holds the flags of `causeway gateway`.
type gatewayCommand struct {
	settingFlags // only --config and the log flags are registered

	cfg                      gateway.Config
	upstream, upstreamConfig string
}

func newGateway(stdout, stderr io.Writer) *cobra.Command {
	c := &gatewayCommand{cfg: gateway.DefaultConfig()}
	cmd := &cobra.Command{
		Use: "gateway", Short: "Show a Kafka cluster on one host: a port for each broker, or a name for each on one TLS port", Args: asUsed,
		Example: `  causeway gateway --upstream kafka-1:9092,kafka-2:9092 --listen :9092 --advertise gate.example.com --port-range 9100-9119
  causeway gateway --upstream kafka-1:9092 --listen :9093 --advertise kafka.lan --broker-names 'b{id}.kafka.lan' --tls-cert g.pem --tls-key g.key`,
	}
	cmd.RunE = action(func(ctx context.Context) error { return c.run(ctx, stdout, stderr) })
	set := cmd.Flags()
	c.set = set
	set.StringVar(&c.config, "config", "", "YAML `FILE` with these settings, _ in place of -; what is given here goes before it")
	set.StringVar(&c.upstream, "upstream", "", "brokers to ask first, `HOST:PORT,...`")
	set.StringVar(&c.upstreamConfig, "upstream-config", "", "Kafka client properties `FILE` for the brokers (TLS; SASL is the clients')")
	set.StringVar(&c.cfg.Listen, "listen", c.cfg.Listen, "`HOST:PORT` where clients find the cluster")
	set.StringVar(&c.cfg.Proxy.Advertise, "advertise", "", "`HOST` that clients are told to connect to")
	set.StringVar(&c.cfg.PortRange, "port-range", "", "`FIRST-LAST` port of the brokers; the 100 behind that of --listen if not given")
	set.StringVar(&c.cfg.Proxy.Names, "broker-names", "", "`HOST` of a broker with {id} in it: all on the port of --listen, told apart by TLS (SNI)")
	set.StringVar(&c.cfg.Proxy.TLS.CertFile, "tls-cert", "", "PEM `FILE` with the certificate for clients")
	set.StringVar(&c.cfg.Proxy.TLS.KeyFile, "tls-key", "", "PEM `FILE` with its key")
	set.StringVar(&c.cfg.Proxy.TLS.ClientCAFile, "tls-client-ca", "", "PEM `FILE` with the authorities of clients' certificates, which are demanded then")
	set.BoolVar(&c.cfg.Proxy.AllowAnonymousClients, "allow-anonymous-clients", false,
		"let clients without a certificate use the client certificate of --upstream-config")
	set.IntVar(&c.cfg.Proxy.Connections.Total, "max-connections", c.cfg.Proxy.Connections.Total, "connections of all clients")
	set.IntVar(&c.cfg.Proxy.Connections.PerAddress, "max-connections-per-address", c.cfg.Proxy.Connections.PerAddress, "connections of one address")
	set.StringArrayVar(&c.cfg.AddressQuotas, "max-connections-of", nil, "in place of it for one address, `ADDRESS=N`; may be given again")
	set.IntVar(&c.cfg.Proxy.MaxInFlight, "max-in-flight", c.cfg.Proxy.MaxInFlight, "unanswered requests of one connection")
	set.DurationVar(&c.cfg.Proxy.IdleTimeout, "idle-timeout", c.cfg.Proxy.IdleTimeout, "for how long nothing may move on a connection")
	set.DurationVar(&c.cfg.Proxy.DrainTimeout, "drain-timeout", c.cfg.Proxy.DrainTimeout, "for answers to what is in flight at the end")
	set.StringVar(&c.cfg.Metrics, "metrics", "", "`HOST:PORT` of /metrics and /healthz; none if not given")
	c.logFlags(cmd)
	return cmd
}

func (c *gatewayCommand) run(ctx context.Context, stdout, stderr io.Writer) error {
	if c.config != "" {
		if err := readGatewayFile(c.config, c.set); err != nil {
			return err
		}
	}
	f := config.File{Log: config.Log{Level: c.logLevel, Format: c.logFormat}}
	c.cfg.Proxy.Upstream.Name = "upstream"
	upstreamErr := c.applyCluster(&c.cfg.Proxy.Upstream, "upstream", c.upstream, c.upstreamConfig)
	if err := errors.Join(upstreamErr, c.cfg.Validate(), f.ValidateLog()); err != nil {
		return err
	}
	screen, logs, finish := openConsole(stdout, stderr)
	defer finish()
	return gateway.Run(ctx, c.cfg, f.Logger("causeway", logs), screen.say)
}

// gatewayFile is what --config of the gateway may hold: its flags, with _ in place of -.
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

// readGatewayFile sets the flags that were not given to what a file says.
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
				return config.Fault(key, value, err.Error())
			}
		}
	}
	return nil
}

// flagValues are what a flag is to be set to, one after the other.
func flagValues(field reflect.Value) (values []string) {
	switch given := field.Interface().(type) {
	case []string:
		return []string{strings.Join(given, ",")}
	case map[string]int:
		for _, address := range slices.Sorted(maps.Keys(given)) {
			values = append(values, address+"="+strconv.Itoa(given[address]))
		}
		return values
	case *conf.Duration:
		return []string{given.Duration().String()}
	}
	return []string{fmt.Sprint(field.Elem())}
}
