package api

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
)

// hostRule says for which Host headers an operation is served.
type hostRule int

const (
	// hostsAllowed are the hosts of the HostFilter and of the server certificate.
	hostsAllowed hostRule = iota
	// hostsOfScrape adds the hosts of HostFilter.AllowsScrape.
	hostsOfScrape
	// hostsOfProbe are all hosts. For a host that is not allowed, the response has no details.
	hostsOfProbe
)

// hostGuard checks the Host header of the requests to one listener.
type hostGuard struct {
	filter HostFilter
	cert   *certificate // nil if TLS is disabled
	log    hclog.Logger
	logged pacer
}

// allows reports whether the request may proceed. If it returns false, it has written the error response.
func (g *hostGuard) allows(ex *exchange) bool {
	host := hostOf(ex.request)
	switch {
	case g.filter.allows(host), ex.op.hosts == hostsOfScrape && g.filter.AllowsScrape(ex.request):
		return true
	case g.cert != nil && g.cert.current().Leaf.VerifyHostname(host) == nil:
		return true
	case ex.op.hosts == hostsOfProbe:
		ex.foreignHost = true
		return true
	}

	if g.logged.allows(rejectionLogInterval) {
		g.log.Warn("request rejected: the host is not in server.allowed_hosts",
			"host", loggable(host), "client", ex.request.RemoteAddr)
	}
	writeError(ex.response, http.StatusForbidden, "host_not_allowed",
		fmt.Sprintf("host %q is not allowed; add it to server.allowed_hosts, or use an IP address", host))
	return false
}

// HostFilter prevents DNS rebinding. In that attack, a web page points its own DNS name at the server, and the browser
// then treats requests to the server as same-origin. The Host header still holds the attacker's name.
type HostFilter struct {
	patterns []string
	loopback bool
}

// NewHostFilter returns the filter for a listener at addr. It allows IP addresses, localhost, the machine's host name,
// and the patterns in allowed. A pattern is a host name, *.DOMAIN, or * for any host.
func NewHostFilter(addr net.Addr, allowed []string) HostFilter {
	// If the host name lookup fails, the name is empty. That is safe: an empty pattern matches only requests without a
	// Host header, and browsers always send that header.
	machine, _ := os.Hostname()
	f := HostFilter{loopback: isLoopback(addr)}
	for _, pattern := range append([]string{"", "localhost", "*.localhost", machine}, allowed...) {
		f.patterns = append(f.patterns, normalizeHost(pattern))
	}
	return f
}

// AllowsScrape reports whether a request for the metrics may be served. A non-loopback listener allows every host:
// Prometheus often scrapes by a DNS name that the process does not know, and a failed scrape would disable the alerts.
func (f HostFilter) AllowsScrape(r *http.Request) bool { return !f.loopback || f.allows(hostOf(r)) }

func (f HostFilter) allows(host string) bool {
	if _, err := netip.ParseAddr(host); err == nil {
		return true
	}
	return slices.ContainsFunc(f.patterns, func(pattern string) bool {
		suffix, wildcard := strings.CutPrefix(pattern, "*")
		return host == pattern || (wildcard && strings.HasSuffix(host, suffix))
	})
}

func hostOf(r *http.Request) string { return normalizeHost((&url.URL{Host: r.Host}).Hostname()) }

func normalizeHost(host string) string { return strings.TrimSuffix(strings.ToLower(host), ".") }

func isLoopback(addr net.Addr) bool {
	tcp, ok := addr.(*net.TCPAddr)
	return ok && tcp.IP.IsLoopback()
}
