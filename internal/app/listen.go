package app

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/network"
	"github.com/causeway-mirror/causeway/internal/program"
)

// probeTimeout limits the request to the process that uses the port. That process may still be starting.
const probeTimeout = 10 * time.Second

// listen opens the port of the API.
func (p *Process) listen(ctx context.Context) error {
	f := p.initial
	if f.Compat.NoServer {
		return nil
	}
	err := p.listenAt(ctx, f.Server.Listen)
	if err == nil && !f.Compat.TokenOptional {
		return f.Server.ValidateExposure(ctx) // no request is served before the process runs
	}
	if err == nil || !p.program.AnyPort || p.deploymentID() == "" {
		return err
	}
	// Only a process of the same deployment may keep the address. Otherwise commands such as `causeway wait` would query
	// another mirror there.
	if deploymentAt(ctx, f.Server) != p.deploymentID() {
		return fmt.Errorf("%w; no process with the same --name, --source and --target responds there, so choose another "+
			"address with --listen, and pass it to other commands with --api", err)
	}
	host, _, _ := net.SplitHostPort(f.Server.Listen) // the address was validated
	return p.listenAt(ctx, net.JoinHostPort(host, "0"))
}

func (p *Process) listenAt(ctx context.Context, address string) (err error) {
	if p.listener, err = program.HostOf(ctx).Listen(ctx, "tcp", address); err != nil {
		return config.InvalidValue("server.listen", address, err.Error())
	}
	return nil
}

// Address is the base URL under which other processes reach the API. It is empty if no HTTP is served.
func (p *Process) Address() string {
	if p.listener == nil {
		return ""
	}
	return advertisedAddress(p.listener.Addr(), p.initial.Server, p.initial.Compat.Hostname)
}

// ListenURL is the base URL of the address that the API is bound to. The process must serve HTTP.
func (p *Process) ListenURL() string { return scheme(p.initial.Server) + p.listener.Addr().String() }

func scheme(s config.Server) string {
	if s.TLS.Enabled() {
		return "https://"
	}
	return "http://"
}

// deploymentID is equal for processes with the same name, the same bootstrap addresses, and routes in the same
// directions. It is a hash, because GET /healthz needs no token.
func (p *Process) deploymentID() string {
	f := p.initial
	if !f.Coordination.OnKafka() || !p.program.Worker || !p.program.Controller {
		return "" // another process of `causeway run` cannot stand in for this one
	}
	sorted := func(c cluster.Config) []string { return slices.Sorted(slices.Values(c.Bootstrap)) }
	var parts []string
	clusters := f.NamedClusters()
	for name, c := range clusters {
		parts = append(parts, fmt.Sprintf("cluster %q %q", sorted(c), sorted(f.StateClusterOf(name))))
	}
	for _, r := range f.RouteSpecs() {
		parts = append(parts, fmt.Sprintf("route %q %q", sorted(clusters[r.Source]), sorted(clusters[r.Target])))
	}
	slices.Sort(parts)
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q", f.Coordination.Name, slices.Compact(parts)))
	return hex.EncodeToString(sum[:])
}

// deploymentAt returns the deployment ID of the process at server.listen, or "" if it is unknown.
func deploymentAt(ctx context.Context, s config.Server) string {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme(s)+s.Listen+"/healthz", http.NoBody)
	if err != nil {
		return ""
	}
	request.Close = true
	response, err := api.NewPeerTransport(s.TLS.CAFile, s.TLS.PeerName).RoundTrip(request)
	if err != nil {
		return ""
	}
	defer response.Body.Close()
	return response.Header.Get(api.DeploymentHeader)
}

// apiConfig converts the server section of the configuration file to the API's configuration.
func apiConfig(server config.Server) api.Config {
	cfg := api.DefaultConfig()
	cfg.IdleTimeout = server.IdleTimeout.Duration()
	cfg.Connections = network.Quotas{
		PerAddress: server.MaxConnectionsPerAddress,
		Overrides:  map[string]int{},
		Total:      server.MaxConnections,
	}
	for text, n := range server.MaxConnectionsOf {
		if address, err := netip.ParseAddr(text); err == nil { // validation has already rejected invalid addresses
			cfg.Connections.Overrides[address.String()] = n // canonical form, to match the addresses of connections
		}
	}
	cfg.CertFile = server.TLS.CertFile
	cfg.KeyFile = server.TLS.KeyFile
	cfg.TokenFile = server.Auth.OwnTokenFile()
	for _, t := range server.Auth.Tokens {
		cfg.Tokens = append(cfg.Tokens, api.Token{Name: t.Name, Role: api.Role(t.Role), File: t.TokenFile})
	}
	cfg.ReadOnly = server.ReadOnly
	if protect := server.Auth.ProtectReads; protect != nil {
		cfg.ProtectReads = *protect
		cfg.OpenReads = !*protect
	}
	cfg.AuthDisabled = server.Auth.Disabled
	cfg.AllowedHosts = server.AllowedHosts
	cfg.Pprof = server.Pprof
	cfg.PartitionMetrics = server.PartitionMetrics
	cfg.ListenHost, _, _ = net.SplitHostPort(server.Listen) // the address was validated
	return cfg
}

// advertisedAddress returns the base URL that other processes use to reach this API. It uses the host in server.listen
// if possible, because a TLS certificate is issued for a host name. If the API listens on a wildcard address, it uses
// the given host name, which defaults to the name of this machine. server.advertise overrides both.
func advertisedAddress(at net.Addr, s config.Server, hostname string) string {
	host, port, err := net.SplitHostPort(at.String())
	if err != nil {
		return scheme(s) + at.String()
	}
	if name, _, err := net.SplitHostPort(s.Listen); err == nil && name != "" && net.ParseIP(name) == nil {
		host = name
	}
	if ip := net.ParseIP(host); ip != nil && ip.IsUnspecified() {
		host = hostname
	}
	return scheme(s) + net.JoinHostPort(cmp.Or(s.Advertise, config.HostName(host, "localhost")), port)
}
