package process

import (
	"cmp"
	"net"
	"net/netip"
	"os"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/network"
)

// APIConfig converts the server section of the configuration file to the API's configuration.
func APIConfig(s config.Server) api.Config {
	cfg := api.DefaultConfig()
	cfg.IdleTimeout = s.IdleTimeout.Duration()
	cfg.Connections = network.Quotas{PerAddress: s.MaxConnectionsPerAddress, Overrides: map[string]int{}, Total: s.MaxConnections}
	for text, n := range s.MaxConnectionsOf {
		if address, err := netip.ParseAddr(text); err == nil { // validation has already rejected invalid addresses
			cfg.Connections.Overrides[address.String()] = n // canonical form, to match the addresses of connections
		}
	}
	cfg.CertFile, cfg.KeyFile, cfg.TokenFile = s.TLS.CertFile, s.TLS.KeyFile, s.Auth.TokenFile
	cfg.ReadOnly, cfg.ProtectReads, cfg.AllowedHosts = s.ReadOnly, s.Auth.ProtectReads, s.AllowedHosts
	cfg.Pprof = s.Pprof
	cfg.ListenHost, _, _ = net.SplitHostPort(s.Listen) // the address was validated
	return cfg
}

// advertisedAddress returns the base URL that other processes use to reach this API. It uses the host in server.listen
// if possible, because a TLS certificate is issued for a host name. If the API listens on a wildcard address, it uses
// the given host name, which defaults to the name of this machine. server.advertise overrides both.
func advertisedAddress(at net.Addr, s config.Server, hostname string) string {
	scheme := "http://"
	if s.TLS.Enabled() {
		scheme = "https://"
	}
	host, port, err := net.SplitHostPort(at.String())
	if err != nil {
		return scheme + at.String()
	}
	if name, _, err := net.SplitHostPort(s.Listen); err == nil && name != "" && net.ParseIP(name) == nil {
		host = name
	}
	if ip := net.ParseIP(host); ip != nil && ip.IsUnspecified() {
		host = hostname
	}
	if host == "" {
		host = machine()
	}
	return scheme + net.JoinHostPort(cmp.Or(s.Advertise, host), port)
}

// machine returns the host name of this machine.
func machine() string {
	if name, err := os.Hostname(); err == nil {
		return name
	}
	return "localhost"
}
