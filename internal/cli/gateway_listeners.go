package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/gateway"
	"github.com/causeway-mirror/causeway/internal/program"
)

const (
	defaultBrokerPorts = 100 // the number of broker ports if --port-range is not set
	lastPort           = 65535
)

// portRange is the range of broker ports. The zero value means that any free ports may be used.
type portRange struct{ first, last int }

// String returns the range in the format of --port-range.
func (b portRange) String() string { return fmt.Sprintf("%d-%d", b.first, b.last) }

// brokerPorts reads --port-range.
func brokerPorts(settings *config.Gateway) (ports portRange, err error) {
	_, text, _ := net.SplitHostPort(settings.Listen) // an invalid address is reported later, when the port is opened
	bootstrapPort, _ := strconv.Atoi(text)
	switch {
	case settings.BrokerNames != "" && settings.PortRange != "":
		return ports, config.InvalidValue("--port-range", settings.PortRange,
			"cannot be used with --broker-names, where all brokers share one port")
	case settings.PortRange == "" && bootstrapPort == 0:
		return ports, nil
	case settings.PortRange == "" && settings.BrokerNames == "" && bootstrapPort >= lastPort:
		return ports, config.InvalidValue("--listen", settings.Listen,
			"leaves no higher ports for the brokers; set --port-range")
	case settings.PortRange == "":
		return portRange{bootstrapPort + 1, min(bootstrapPort+defaultBrokerPorts, lastPort)}, nil
	}
	first, last, _ := strings.Cut(settings.PortRange, "-")
	low, errLow := strconv.ParseUint(first, 10, 16)
	high, errHigh := strconv.ParseUint(last, 10, 16)
	ports = portRange{int(low), int(high)}
	if errLow != nil || errHigh != nil || ports.first == 0 || ports.last < ports.first {
		return ports, config.InvalidValue("--port-range", settings.PortRange,
			"must be FIRST-LAST, where FIRST is not greater than LAST")
	}
	if bootstrapPort >= ports.first && bootstrapPort <= ports.last {
		return ports, config.InvalidValue("--port-range", settings.PortRange,
			fmt.Sprintf("must not include the bootstrap port %d", bootstrapPort))
	}
	return ports, nil
}

// gatewayListeners are the sockets of a gateway.
type gatewayListeners struct {
	bootstrap net.Listener
	brokers   []net.Listener // empty if --broker-names is set
	metrics   net.Listener   // nil if --metrics is not set
}

// openGatewayListeners opens all ports. If a port cannot be opened, it closes the other ports and reports every failure.
func openGatewayListeners(
	ctx context.Context, settings *config.Gateway, ports portRange,
) (listeners gatewayListeners, err error) {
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
	listeners.bootstrap = listen("--listen", settings.Listen, settings.Listen)
	host, _, _ := net.SplitHostPort(settings.Listen) // an invalid address has just been reported
	switch {
	case listeners.bootstrap == nil: // the host may be wrong, and opening the other ports would only repeat the error
	case settings.BrokerNames != "":
	case ports == portRange{}:
		for range defaultBrokerPorts {
			listeners.brokers = append(listeners.brokers, listen("--listen", settings.Listen, net.JoinHostPort(host, "0")))
		}
	default:
		for port := ports.first; port <= ports.last; port++ {
			listeners.brokers = append(listeners.brokers,
				listen("--port-range", ports.String(), net.JoinHostPort(host, strconv.Itoa(port))))
		}
	}
	if settings.Metrics != "" {
		listeners.metrics = listen("--metrics", settings.Metrics, settings.Metrics)
	}
	if err = errors.Join(errs...); err != nil {
		for _, l := range all {
			_ = l.Close() // the listener was never used, so the error does not matter
		}
	}
	return listeners, err
}

// advertised describes the addresses that are advertised to clients.
func (g gatewayListeners) advertised(cfg *gateway.Config) string {
	if cfg.Names != "" {
		return cfg.Names
	}
	at := func(l net.Listener) string {
		_, port, _ := net.SplitHostPort(l.Addr().String()) // a TCP listener always has a port
		return port
	}
	return fmt.Sprintf("%s, brokers at %s to %s", net.JoinHostPort(cfg.AdvertisedHost(), at(g.bootstrap)), at(g.brokers[0]),
		at(g.brokers[len(g.brokers)-1]))
}
