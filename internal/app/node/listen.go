package node

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/app/process"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
)

// probeTimeout limits the request to the process that uses the port. That process may still be starting.
const probeTimeout = 10 * time.Second

// deploymentID is equal for processes with the same name and the same bootstrap addresses. It is a hash, because
// GET /healthz needs no token.
func deploymentID(f *config.File) string {
	if f.OnDisk() {
		return "" // no other process can join
	}
	sorted := func(c cluster.Config) []string { return slices.Sorted(slices.Values(c.Bootstrap)) }
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q", f.Coordination.Name, sorted(f.Route.Source), sorted(f.Route.Target), sorted(f.StateCluster())))
	return hex.EncodeToString(sum[:])
}

// listenNextToPeer opens a free port if a process of the same deployment uses server.listen. Otherwise it returns
// listenErr, because commands such as `causeway wait` would query another mirror at the default address.
func listenNextToPeer(ctx context.Context, p *process.Process, f *config.File, listenErr error) error {
	if deploymentAt(ctx, f.Server) != deploymentID(f) {
		return fmt.Errorf("%w; no process with the same --name, --source and --target responds there, so choose another "+
			"address with --listen, and pass it to other commands with --api", listenErr)
	}
	host, _, _ := net.SplitHostPort(f.Server.Listen) // the address was validated
	return p.ListenAt(ctx, net.JoinHostPort(host, "0"))
}

// deploymentAt returns the deployment ID of the process at server.listen, or "" if it is unknown.
func deploymentAt(ctx context.Context, s config.Server) string {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	scheme := "http://"
	if s.TLS.Enabled() {
		scheme = "https://"
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+s.Listen+"/healthz", http.NoBody)
	if err != nil {
		return ""
	}
	request.Close = true
	response, err := api.NewPeerTransport(s.TLS.CAFile).RoundTrip(request)
	if err != nil {
		return ""
	}
	defer response.Body.Close()
	return response.Header.Get(api.DeploymentHeader)
}
