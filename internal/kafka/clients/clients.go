// Package clients creates the Kafka clients of one cluster (docs/adr/035-one-client-set.md).
//
// A route has one [Set] for its source and one for its target. The wiring creates both, passes them to the route's
// worker and controller, and closes them last. All clients of a Set share one login, and connect at their first
// request, so a client that a process does not use costs nothing.
//
// A broker processes the requests of one connection in order, so a slow request delays all later ones. The following
// users therefore never share a connection:
//   - Two routes. Each route has its own sets, even if the routes use the same cluster.
//   - The worker and the controller. A sync round or a Metadata request for all topics must not delay a takeover.
//   - Fetch, Produce and DeleteRecords requests, and log scans. They use dedicated connections from wire.Client.Dial.
//   - The probes of [Set.Watch] and all other requests. A slow request must not look like an outage.
//   - Two calls of the group client, and two group coordinators.
//   - The state topic and `causeway verify`. They use franz-go, and have no part in a route's sets.
package clients

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/status"
)

// DataTimeout applies to the worker's requests that do not wait for replication. It is short enough to detect a dead
// broker within 30 seconds.
const DataTimeout = 10 * time.Second

// Set holds the clients of one Kafka cluster. All of them are safe for concurrent use.
type Set struct {
	Config cluster.Config

	// Data and DataAdmin are reserved for the worker's connector. Partitions wait for their requests.
	Data      *wire.Client
	DataAdmin *admin.Client
	// Control and Admin serve the controller, the checks and the commands.
	Control *wire.Client
	Admin   *admin.Client
	// Groups serves the calls for one group, such as the lineage records, which must work on every link on which the data
	// path works. GroupSync has a shorter timeout, so that one unresponsive coordinator does not delay all groups.
	Groups, GroupSync *groups.Client
	// Unbound reaches the cluster that is at the address now, even if it has replaced the route's cluster (see Bind). It
	// is reserved for cutovers, which must compare wire.Metadata.ClusterID before they use an offset.
	Unbound *wire.Client
	// UnboundGroups is like Unbound, for the consumer groups.
	UnboundGroups *groups.Client

	probe       *wire.Client // reserved for Watch
	unreachable status.Code  // the code of an outage, which depends on the role
	rejecting   status.Code  // replaces it while the brokers respond, but reject the connections
	mu          sync.Mutex
	state       probeState
}

// New validates the connection settings and returns the clients. It does no network I/O. role is cluster.RoleSource or
// cluster.RoleTarget; errors and log lines include it.
func New(role string, cfg cluster.Config, log hclog.Logger) (*Set, error) {
	cfg = cfg.WithRole(role)
	set, err := newSet(cfg, log.Named(role))
	if err != nil { // no client has a connection yet, so there is nothing to close
		return nil, fmt.Errorf("%s: %w", cfg.Label(), err)
	}
	set.unreachable = status.TargetUnreachable
	set.rejecting = status.TargetAuthenticationFailed
	if role == cluster.RoleSource {
		set.unreachable = status.SourceUnreachable
		set.rejecting = status.SourceAuthenticationFailed
	}
	return set, nil
}

// newSet creates the clients of a Set without connecting.
func newSet(cfg cluster.Config, log hclog.Logger) (*Set, error) {
	data := wire.DefaultConfig()
	data.RequestTimeout = DataTimeout

	probe := data
	probe.ProbeTimeout = probeTimeout
	probe.RedialLimit = probeInterval

	unbound := wire.DefaultConfig()
	unbound.AnyCluster = true
	unbound.RedialLimit = probeRetry

	set := &Set{Config: cfg, DataAdmin: admin.New(cfg, log), Admin: admin.New(cfg, log)}
	var err error
	if set.Data, err = wire.New(cfg, data, log); err != nil {
		return nil, err
	}
	if set.Control, err = wire.NewClient(cfg, log); err != nil {
		return nil, err
	}
	if set.probe, err = wire.New(cfg, probe, log); err != nil {
		return nil, err
	}
	if set.Unbound, err = wire.New(cfg, unbound, log); err != nil {
		return nil, err
	}
	if set.Groups, err = groups.NewClient(cfg, DataTimeout, log); err != nil {
		return nil, err
	}
	if set.UnboundGroups, err = groups.NewUnboundClient(cfg, log); err != nil {
		return nil, err
	}
	if set.GroupSync, err = groups.NewClient(cfg, groups.DefaultTimeout, log); err != nil {
		return nil, err
	}
	return set, nil
}

// Bind makes the clients treat every cluster with another ID as unreachable, so that no component mixes the offsets of
// two clusters. The unbound and admin clients check no ID. Bind does nothing with an empty ID, and on a nil Set.
func (s *Set) Bind(id string) {
	if s == nil {
		return
	}
	for _, client := range []interface{ Bind(id string) }{s.Data, s.Control, s.Groups, s.GroupSync, s.probe} {
		client.Bind(id)
	}
}

// ClusterID returns the ID of the cluster that is at the address now, even if the Set is bound to another one.
func (s *Set) ClusterID(ctx context.Context) (string, error) {
	id, err := s.Control.ClusterID(ctx)
	if other, replaced := errors.AsType[*wire.ClusterError](err); replaced {
		return other.Got, nil
	}
	return id, err
}

// Close closes all shared connections, and fails the requests that are in flight on them. It may be called more than
// once, and on a nil Set.
func (s *Set) Close() {
	if s == nil {
		return
	}
	s.Data.Close()
	s.Control.Close()
	s.probe.Close()
	s.Unbound.Close()
	s.UnboundGroups.Close()
	s.Groups.Close()
	s.GroupSync.Close()
	_ = s.DataAdmin.Close() // Close never fails
	_ = s.Admin.Close()
}

// NewFranz returns a franz-go client with the addresses and the login of a cluster. It does no network I/O. purpose is
// appended to the default client ID, so that the brokers' logs and quotas can tell these clients from the data path.
// The client inherits the values of ctx, but not its cancellation.
func NewFranz(ctx context.Context, cfg cluster.Config, purpose string, more ...kgo.Opt) (*kgo.Client, error) {
	host := program.HostOf(ctx) // franz-go sends some requests with context.Background
	dial := func(ctx context.Context, _, address string) (net.Conn, error) {
		return cfg.Dial(program.WithHost(ctx, host), address)
	}
	opts := []kgo.Opt{
		kgo.SeedBrokers(cfg.Bootstrap...), kgo.ClientID(cluster.DefaultClientID + "-" + purpose), kgo.Dialer(dial),
	}
	if cfg.Monitor != nil { // franz-go sends no keepalive requests
		opts = append(opts, kgo.ConnIdleTimeout(cfg.Monitor.Config().MaxIdle))
	}
	mechanism, err := cfg.Mechanism()
	if err != nil {
		return nil, err
	}
	if mechanism != nil {
		opts = append(opts, kgo.SASL(mechanism))
	}
	// KIP-714; they describe the data path, which uses other clients.
	opts = append(opts, kgo.WithContext(context.WithoutCancel(ctx)), kgo.DisableClientMetrics())
	return kgo.NewClient(append(opts, more...)...)
}

// ExplainFranzDisconnect replaces franz-go's error for a connection that was closed before its first response with a
// *cluster.DisconnectError. It returns any other error unchanged. Call it only if the cluster has accepted an earlier request
// of the client: franz-go suggests that TLS or SASL is missing, which is then wrong.
func ExplainFranzDisconnect(cfg cluster.Config, err error) error {
	if closed, found := errors.AsType[*kgo.ErrFirstReadEOF](err); found {
		return cfg.ExplainDisconnect(cluster.StageEstablished, closed.Unwrap())
	}
	return err
}
