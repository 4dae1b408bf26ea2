package gateway

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/causeway-mirror/causeway/internal/config"
)

const (
	defaultPorts = 100 // the number of broker ports if --port-range is not set
	lastPort     = 65535
)

// quotas parses AddressQuotas.
func (c *Config) quotas() (map[string]int, error) {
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

// bounds is the range of broker ports. The zero value means that any free ports may be used.
type bounds struct{ first, last int }

// String returns the range in the format of --port-range.
func (b bounds) String() string { return fmt.Sprintf("%d-%d", b.first, b.last) }

// portBounds reads --port-range.
func (c *Config) portBounds() (b bounds, err error) {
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
		return bounds{bootstrapPort + 1, min(bootstrapPort+defaultPorts, lastPort)}, nil
	}
	first, last, _ := strings.Cut(c.PortRange, "-")
	low, errLow := strconv.ParseUint(first, 10, 16)
	high, errHigh := strconv.ParseUint(last, 10, 16)
	b = bounds{int(low), int(high)}
	if errLow != nil || errHigh != nil || b.first == 0 || b.last < b.first {
		return b, config.InvalidValue("--port-range", c.PortRange, "must be FIRST-LAST, where FIRST is not greater than LAST")
	}
	if bootstrapPort >= b.first && bootstrapPort <= b.last {
		return b, config.InvalidValue("--port-range", c.PortRange, fmt.Sprintf("must not include the bootstrap port %d", bootstrapPort))
	}
	return b, nil
}

// listeners are the sockets of a gateway.
type listeners struct {
	bootstrap net.Listener
	brokers   []net.Listener // empty if --broker-names is set
	metrics   net.Listener   // nil if --metrics is not set
}

// open opens all ports. If a port cannot be opened, open closes the other ports and reports every failure.
func (c *Config) open(ctx context.Context, b bounds) (d listeners, err error) {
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
	case b == bounds{}:
		for range defaultPorts {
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
func (c *Config) advertised(d listeners) string {
	if c.Proxy.Names != "" {
		return c.Proxy.Names
	}
	at := func(l net.Listener) string {
		_, port, _ := net.SplitHostPort(l.Addr().String()) // a TCP listener always has a port
		return port
	}
	return fmt.Sprintf("%s:%s, brokers at %s to %s", c.Proxy.Advertise, at(d.bootstrap), at(d.brokers[0]), at(d.brokers[len(d.brokers)-1]))
}
