package zookeeper

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
)

// probeTimeout is the session timeout of a probe, and so the silence after which an ensemble counts as unreachable. It
// covers the election of ZooKeeper's leader, and the change to another server after one has frozen.
const probeTimeout = 6 * time.Second

// probes has one idle session for each ensemble that a controller uses. The other sessions cannot detect an outage in
// time: they wait for most of coordination.session_timeout, and their requests hang until then.
type probes struct {
	mu       sync.Mutex
	sessions map[string]*zkconn.Session // guarded by mu; by connection string
}

// open returns the session for the ensemble of a tree. It does not wait for a connection.
func (p *probes) open(ctx context.Context, tree zkconn.Tree) (*zkconn.Session, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if session := p.sessions[tree.Address]; session != nil {
		return session, nil
	}

	cfg := zkconn.Config{Address: tree.Address, Security: tree.Security, SessionTimeout: probeTimeout, Renew: true}
	session, err := zkconn.Connect(ctx, cfg, hclog.NewNullLogger()) // the other sessions log the outage
	if err != nil {
		return nil, err
	}
	if p.sessions == nil {
		p.sessions = map[string]*zkconn.Session{}
	}
	p.sessions[tree.Address] = session
	return session, nil
}

func (p *probes) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, session := range p.sessions {
		session.Close()
	}
}

// Reach waits a few seconds for the ensemble of coordination.zookeeper. A command calls it first, because the other
// methods wait for ZooKeeper without a limit.
func (d *Deployment) Reach(ctx context.Context) error {
	session, err := d.probes.open(ctx, d.tree)
	if err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if err = session.Wait(limited, nil); err == nil || ctx.Err() != nil {
		return err
	}
	return fmt.Errorf("%w; restore it, and repeat the command. If it is lost, see docs/guides/zookeeper.md#if-zookeeper-is-lost-with-sjc1",
		unreachable(d.tree.Address, session))
}

// Health reports whether the ensembles of a route respond. It implements monitor.Backend.
type Health struct {
	addresses []string
	sessions  []*zkconn.Session // one for each address
}

// Health returns the health of a route's ensembles. It is valid until the Deployment is closed.
func (d *Deployment) Health(ctx context.Context, r *Route) (*Health, error) {
	health := &Health{}
	for _, tree := range r.trees.InUse() {
		session, err := d.probes.open(ctx, tree)
		if err != nil {
			return nil, err
		}
		health.addresses = append(health.addresses, tree.Address)
		health.sessions = append(health.sessions, session)
	}
	return health, nil
}

// Problem returns an error that names an ensemble that has not responded for some seconds, or nil. It does no I/O.
func (h *Health) Problem() error {
	for i, session := range h.sessions {
		if session.Silence() < max(probeTimeout, session.Timeout()) { // a longer session has fewer heartbeats
			continue
		}
		return unreachable(h.addresses[i], session)
	}
	return nil
}

// unreachable describes an outage. The text omits the ports of each attempt, so that it stays the same.
func unreachable(address string, session *zkconn.Session) error {
	cause := session.ConnectionError()
	failed, isNetwork := errors.AsType[*net.OpError](cause)
	switch {
	case cause == nil, isNetwork && failed.Timeout():
		cause = errors.New("no response")
	case isNetwork:
		cause = failed.Err
	}
	return fmt.Errorf("ZooKeeper %s is unreachable: %w", address, cause)
}

// Conflict returns nil, because a worker reports a duplicate ID itself.
func (*Health) Conflict() error { return nil }
