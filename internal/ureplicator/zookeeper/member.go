package zookeeper

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
)

// Member implements coordination.Member as a Helix participant.
type Member struct {
	cfg         helix.ParticipantConfig
	address     string // base URL of the worker's API; empty if the worker serves no API
	log         hclog.Logger
	participant *helix.Participant
	handler     coordination.Handler // set by Run

	settings   map[string]route.TopicSettings // the settings that were last passed to the handler; only watchSettings uses this field
	unreadable sync.Map                       // path → version of the records that were logged as unreadable

	mu         sync.Mutex
	warned     time.Time     // when notSetUp last logged a warning
	reason     string        // why the worker has not joined
	configured chan struct{} // closed once the handler has received the topic settings in this session
}

// NewMember returns a worker's connection to the Helix cluster. It does no I/O. The config must be valid. address is
// the base URL of the worker's API, or empty.
func NewMember(cfg helix.ParticipantConfig, address string, log hclog.Logger, reg prometheus.Registerer) *Member {
	m := &Member{cfg: cfg, address: address, log: log.Named("member"), configured: make(chan struct{})}
	m.reason = fmt.Sprintf("joining cluster %s in zookeeper %s", cfg.Cluster, cfg.ZooKeeper)
	m.cfg.Waiting = m.waiting
	m.participant = helix.NewParticipant(m.cfg, helix.ParticipantDeps{
		Handler:    transitions{m},
		Log:        log.Named("helix"),
		Joined:     m.joined,
		NotSetUp:   m.notSetUp,
		Registerer: reg,
	})
	return m
}

// Run implements coordination.Member. It also waits for a cluster that no controller has created yet. It returns
// *helix.InstanceInUseError if another process has the same worker ID.
func (m *Member) Run(ctx context.Context, h coordination.Handler) error {
	m.handler = h
	return m.participant.Run(ctx)
}

// Status implements coordination.Member.
func (m *Member) Status() coordination.Membership {
	if s := m.participant.Session(); s != nil {
		status := coordination.Membership{Session: s.ID()}
		if err := s.ConnectionError(); err != nil {
			status.Reason = err.Error()
		}
		return status
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return coordination.Membership{Reason: m.reason}
}

func (m *Member) setReason(reason string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reason = reason
}

// waiting records why the participant has no session. err may be nil.
func (m *Member) waiting(err error) {
	switch {
	case errors.Is(err, helix.ErrDenied):
		m.setReason(err.Error())
	case err != nil:
		m.setReason(fmt.Sprintf("zookeeper %s is not responding: %v", m.cfg.ZooKeeper, err))
	default:
		m.setReason(fmt.Sprintf("zookeeper %s is not responding", m.cfg.ZooKeeper))
	}
}

// notSetUp records which znodes of the cluster are missing. The Helix participant calls it every few seconds, but it
// logs a warning only once a minute.
func (m *Member) notSetUp(err error) {
	reason := err.Error()
	missing, ok := errors.AsType[*helix.MissingError](err)
	if ok && missing.AllMissing && missing.Subject == "cluster "+string(m.cfg.Cluster) {
		reason = fmt.Sprintf("%s is not set up in zookeeper %s: no controller has started yet",
			missing.Subject, m.cfg.ZooKeeper)
		if missing.Root != "" {
			reason = missing.Error() + ": no controller has started yet, or the path is wrong"
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reason = reason
	if time.Since(m.warned) >= time.Minute {
		m.warned = time.Now()
		m.log.Warn("cannot join the cluster yet", "error", reason)
	}
}

// joined is called when the worker has joined the cluster, and runs until the ZooKeeper session ends.
func (m *Member) joined(ctx context.Context, session *helix.Session) {
	m.setReason(fmt.Sprintf("left cluster %s; will rejoin when zookeeper is reachable", m.cfg.Cluster))
	defer m.setConfigured(false) // nothing watches the settings between two sessions
	var jobs sync.WaitGroup
	defer jobs.Wait()
	if m.address != "" {
		jobs.Go(func() {
			m.retry(ctx, "publish the API address", func() error {
				at := m.cfg.Cluster.Property(propertyNode, workersNode, m.cfg.Instance)
				return publishAddress(ctx, session, at, map[string]string{fieldAddress: m.address})
			})
		})
	}
	jobs.Go(func() {
		m.retry(ctx, "read admin commands", func() error { return m.handler.ServeCommands(ctx, newCommands(m, session)) })
	})
	m.retry(ctx, "read topic settings", func() error { return m.watchSettings(ctx, session) })
}

// retry calls the given function until the function succeeds or ctx ends.
func (m *Member) retry(ctx context.Context, action string, do func() error) {
	pause := backoff.New(retryBase, retryLimit)
	for err := do(); err != nil && ctx.Err() == nil; err = do() {
		m.log.Warn("failed to "+action+"; retrying", "error", err)
		if pause.Wait(ctx) != nil {
			return
		}
	}
}

// watchSettings passes the topic settings to the handler until ctx ends or a read fails.
func (m *Member) watchSettings(ctx context.Context, s *helix.Session) error {
	tree := helix.NewSubtree(s, m.cfg.Cluster.Property(propertyNode, topicsNode), 1, m.log)
	for {
		select {
		case <-tree.Changed():
		case <-ctx.Done():
			return ctx.Err()
		}
		m.setConfigured(false) // the leader stores the fingerprint of a topic before it assigns the topic
		if err := tree.Refresh(ctx); err != nil {
			if ctx.Err() == nil {
				m.setConfigured(true) // partitions start with the last known settings instead of waiting
			}
			return err
		}

		settings := map[string]route.TopicSettings{}
		for topic, v := range tree.Records() {
			t, err := route.ReadTopicSettings(v.Record.Simple, v.Record.Map)
			if err != nil {
				m.logUnreadable(topicsNode+"/"+topic, v.Version, err)
				t = m.settings[topic] // an unreadable record must not resume a paused topic
			}
			settings[topic] = t
		}
		m.settings = settings
		m.handler.Configure(settings)
		m.setConfigured(true)
	}
}

// setConfigured allows or blocks transitions to ONLINE.
func (m *Member) setConfigured(on bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	select {
	case <-m.configured:
		if !on {
			m.configured = make(chan struct{})
		}
	default:
		if on {
			close(m.configured)
		}
	}
}

// awaitSettings waits until the topic settings have been read in this session. If a partition started before that, the
// worker could copy a paused topic.
func (m *Member) awaitSettings(ctx context.Context) error {
	m.mu.Lock()
	configured := m.configured
	m.mu.Unlock()
	select {
	case <-configured:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// logUnreadable logs each version of an unreadable record once.
func (m *Member) logUnreadable(path string, version int32, err error) {
	if logged, _ := m.unreadable.Swap(path, version); logged != version {
		m.log.Warn("skipping an unreadable record", "path", path, "error", err)
	}
}

// transitions adapts the member's handler to helix.Handler.
type transitions struct{ member *Member }

// Transition implements helix.Handler.
func (t transitions) Transition(ctx context.Context, step helix.Transition) error {
	p, err := partitionOf(step.Partition)
	if err != nil {
		return err
	}
	if step.To == helix.Online {
		if err = t.member.awaitSettings(ctx); err != nil {
			return err
		}
	}
	return t.member.handler.Transition(ctx, p, string(step.From), string(step.To))
}

// Reset implements helix.Handler.
func (t transitions) Reset(ctx context.Context, partitions []helix.Partition) {
	parts := make([]route.Partition, 0, len(partitions))
	for _, one := range partitions {
		if p, err := partitionOf(one); err == nil { // a partition with an invalid name was never passed to the handler
			parts = append(parts, p)
		}
	}
	t.member.handler.Reset(ctx, parts)
}

// Suspend implements helix.Handler.
func (t transitions) Suspend() { t.member.handler.Suspend() }

// Resume implements helix.Handler.
func (t transitions) Resume() { t.member.handler.Resume() }

// partitionOf converts a partition of a Helix resource to a partition of a topic.
func partitionOf(p helix.Partition) (route.Partition, error) {
	n, ok := parsePartition(p.Name)
	if !ok {
		return route.Partition{}, fmt.Errorf("%s: the partition name is not a Kafka partition number", p)
	}
	return route.Partition{Topic: p.Resource, Partition: n}, nil
}
