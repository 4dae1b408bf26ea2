package zookeeper

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
)

// The names of Causeway's znodes in the Helix property store, under "causeway", and the fields of their records.
const (
	propertyNode    = "causeway"
	controllersNode = "controllers" // <id>, ephemeral: the address of the leader's API
	workersNode     = "workers"     // <id>, ephemeral: the address of a worker's API
	pinsNode        = "pins"        // <topic>/<partition>: the worker that the partition is pinned to
	topicsNode      = "topics"      // <topic>: the pauses and limits that operators have set
	commandsNode    = "commands"    // <topic>/<partition>: a pending command; the worker removes it after executing it
	rejectionsNode  = "rejections"  // <topic>/<partition>: why the latest command was rejected
	fieldRejected   = "command"
	fieldReason     = "reason"
	fieldAddress    = "address" // base URL
	fieldProcess    = "process" // in the address record of a controller: Process.Session
	fieldWorker     = "worker"
)

// Coordinator implements coordination.Coordinator with a Helix controller.
type Coordinator struct {
	cfg     helix.ControllerConfig
	address string
	process string // Process.Session
	log     hclog.Logger
	reg     prometheus.Registerer

	// onElected is the argument of the current Campaign. Only Campaign writes it, before it starts the first term.
	onElected func(context.Context, coordination.Cluster) error

	connecting chan struct{} // a lock that allows one goroutine at a time to connect; empty while the lock is held

	mu         sync.Mutex
	controller *helix.Controller // nil before Campaign
	session    *helix.Session    // auxiliary session, separate from the session used for leader election
	closed     bool
	connErr    error // the error of the last attempt to connect or to create the cluster
}

// NewCoordinator returns a coordinator. It does no I/O. address is the base URL of this controller's API. The config
// must be valid.
func NewCoordinator(
	cfg helix.ControllerConfig, address string, log hclog.Logger, reg prometheus.Registerer,
) *Coordinator {
	h := &Coordinator{cfg: cfg, address: address, log: log, reg: reg, connecting: make(chan struct{}, 1)}
	h.cfg.Waiting = h.setConnErr
	h.connecting <- struct{}{}
	return h
}

// setConnErr records why ZooKeeper is unreachable.
func (h *Coordinator) setConnErr(connErr error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.connErr = connErr
}

// Close closes the auxiliary ZooKeeper session that Leader, Workers and UpdateRoute use.
func (h *Coordinator) Close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.closed = true
	if h.session != nil {
		h.session.Close()
		h.session = nil
	}
}

// The minimum and maximum backoff between retries.
const (
	retryBase      = 200 * time.Millisecond
	retryLimit     = 5 * time.Second
	setUpPollLimit = 3 * time.Second // maximum backoff of a worker that waits for a controller to create the cluster
	// setUpTimeout is the timeout of one attempt to connect and create the cluster.
	setUpTimeout = 10 * time.Second
)

// Campaign implements coordination.Coordinator. It may be called again after it has returned.
func (h *Coordinator) Campaign(ctx context.Context, lead func(ctx context.Context, c coordination.Cluster) error) error {
	if err := h.awaitSetUp(ctx); err != nil {
		return err
	}
	h.mu.Lock()
	if h.controller == nil { // all campaigns share one controller, because its metrics can be registered only once
		h.controller = helix.NewController(h.cfg, helix.ControllerDeps{Log: h.log, Registerer: h.reg, Lead: h.lead})
	}
	c := h.controller
	h.mu.Unlock()
	h.onElected = lead
	return c.Run(ctx)
}

// awaitSetUp waits for ZooKeeper, and creates the cluster if it does not exist.
func (h *Coordinator) awaitSetUp(ctx context.Context) error {
	pause := backoff.New(retryBase, retryLimit)
	denied := false
	for {
		err := h.setUp(ctx)
		h.setConnErr(err)
		if err == nil {
			return nil
		}
		wasDenied := denied
		denied = errors.Is(err, helix.ErrDenied)
		if pause.Failures() == 0 || denied && !wasDenied {
			h.log.Warn("failed to set up the Helix cluster in ZooKeeper; retrying",
				"cluster", h.cfg.Cluster, "error", err)
		}
		if err = pause.Wait(ctx); err != nil {
			return err
		}
	}
}

// setUp creates the missing znodes of the cluster.
func (h *Coordinator) setUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, setUpTimeout)
	defer cancel()
	s, err := h.auxSession(ctx)
	if err != nil {
		return err
	}
	err = helix.NewAdmin(s, h.cfg.Cluster).CreateCluster(ctx, map[string]string{
		"allowParticipantAutoJoin":    "true",
		"STATE_TRANSITION.maxThreads": "100",
	})
	if errors.Is(err, helix.ErrMalformed) {
		h.log.Warn("the cluster settings are malformed; leaving them unchanged", "cluster", h.cfg.Cluster, "error", err)
		return nil // all other znodes exist
	}
	return err
}

// auxSession returns the auxiliary ZooKeeper session, and opens a new session if the previous session has ended. Only
// one caller at a time connects. Other callers wait until the attempt finishes or their contexts end.
func (h *Coordinator) auxSession(ctx context.Context) (*helix.Session, error) {
	if s := h.liveSession(); s != nil {
		return s, nil
	}
	select {
	case <-h.connecting:
		defer func() { h.connecting <- struct{}{} }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}

	if s := h.liveSession(); s != nil {
		return s, nil
	}
	session, err := helix.Open(ctx, h.cfg.Config, h.log.Named("lookup"))
	if err != nil {
		return nil, err
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		session.Close()
		return nil, helix.ErrClosed
	}
	if h.session != nil {
		h.session.Close()
	}
	h.session = session
	h.connErr = nil
	return session, nil
}

// liveSession returns the auxiliary session, or nil if it is not open.
func (h *Coordinator) liveSession() *helix.Session {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.session != nil && h.session.Err() == nil {
		return h.session
	}
	return nil
}

// lead runs one term of leadership.
func (h *Coordinator) lead(ctx context.Context, t *helix.Leadership) error {
	c := newCluster(t, h.cfg.Cluster, h.log)
	if err := c.prepare(ctx); err != nil {
		return err
	}
	fields := map[string]string{fieldAddress: h.address, fieldProcess: h.process}
	err := publishAddress(ctx, t.Session(), h.cfg.Cluster.Property(propertyNode, controllersNode, h.cfg.Name), fields)
	if err != nil {
		return fmt.Errorf("publish the API address: %w", err)
	}
	var jobs sync.WaitGroup
	defer jobs.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	jobs.Go(func() { c.follow(ctx) })
	return h.onElected(ctx, c)
}

// publishAddress writes the address of this process's API to an ephemeral znode. It replaces any znode that is left
// from an earlier term of leadership or an earlier ZooKeeper session.
func publishAddress(ctx context.Context, s *helix.Session, at string, fields map[string]string) error {
	record := helix.NewRecord(path.Base(at))
	record.Simple = fields
	data, err := record.Encode()
	if err != nil {
		return err
	}
	if err = s.CreateAll(ctx, path.Dir(at), nil); err != nil && !errors.Is(err, helix.ErrExists) {
		return err
	}
	if err = s.Delete(ctx, at, helix.AnyVersion); err != nil && !errors.Is(err, helix.ErrNotFound) {
		return err
	}
	return s.CreateEphemeral(ctx, at, data)
}

// Leader implements coordination.Coordinator.
func (h *Coordinator) Leader(ctx context.Context) (coordination.Leader, error) {
	leader, err := h.lookUpLeader(ctx)
	if err != nil {
		err = fmt.Errorf("look up the leader in ZooKeeper %s: %w", h.cfg.ZooKeeper, err)
	}
	return leader, err
}

func (h *Coordinator) lookUpLeader(ctx context.Context) (coordination.Leader, error) {
	h.mu.Lock()
	c := h.controller
	connErr := h.connErr
	h.mu.Unlock()
	if c == nil {
		return coordination.Leader{}, connErr
	}

	id := c.Leader()
	switch id {
	case "":
		return coordination.Leader{}, c.ConnectionError()
	case h.cfg.Name:
		return coordination.Leader{ID: id, Address: h.address, Session: h.process}, nil
	}

	s, err := h.auxSession(ctx)
	if err != nil {
		return coordination.Leader{ID: id}, err
	}
	at, err := h.addressAt(ctx, s, controllersNode, id)
	return coordination.Leader{ID: id, Address: at.Address, Session: at.Session}, err
}

// Workers implements coordination.Coordinator.
func (h *Coordinator) Workers(ctx context.Context) (map[string]coordination.Endpoint, error) {
	s, err := h.auxSession(ctx)
	if err != nil {
		return nil, err
	}
	names, err := s.ChildrenIfExists(ctx, h.cfg.Cluster.Property(propertyNode, workersNode))
	if err != nil {
		return nil, fmt.Errorf("list the workers' addresses: %w", err)
	}

	out := make(map[string]coordination.Endpoint, len(names))
	for _, name := range names {
		at, err := h.addressAt(ctx, s, workersNode, name)
		if err != nil {
			return nil, err
		}
		if at.Address != "" {
			out[name] = at
		}
	}
	return out, nil
}

// addressAt reads a published address. The result is empty if the record is missing or malformed. The session of a
// worker is the ZooKeeper session that owns the record.
func (h *Coordinator) addressAt(ctx context.Context, s *helix.Session, node, id string) (coordination.Endpoint, error) {
	record, stat, err := s.GetRecord(ctx, h.cfg.Cluster.Property(propertyNode, node, id), nil)
	switch {
	case errors.Is(err, helix.ErrNotFound), errors.Is(err, helix.ErrMalformed), errors.Is(err, helix.ErrEmpty):
		return coordination.Endpoint{}, nil
	case err != nil:
		return coordination.Endpoint{}, fmt.Errorf("read the address of %s: %w", id, err)
	}
	return coordination.Endpoint{
		Address: record.Simple[fieldAddress],
		Session: cmp.Or(record.Simple[fieldProcess], stat.Owner),
	}, nil
}
