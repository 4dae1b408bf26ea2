package gateways

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/route"
)

// refreshInterval is the time between two reads of the record outside an outage, and the timeout of each read.
const refreshInterval = 5 * time.Second

// OutageService serves the gateways of one direction while its state is unreachable. It runs in every controller, and
// outlasts the terms of leadership. It is safe for concurrent use.
type OutageService struct {
	own     *Direction // reads the record while another process leads
	current func() *Direction
	wake    chan struct{}
	// unstored holds the past outages whose ended instances are still registered. Only Run uses it.
	unstored []*outage

	mu       sync.Mutex
	known    *Registry // has the latest record that this process has read
	failedAt time.Time // the start of the first read that has failed; zero while the state is reachable
	outage   *outage
}

// NewOutageService does no I/O. own needs only a Registry and a Store, and current is Service.Current.
func NewOutageService(own *Direction, current func() *Direction) *OutageService {
	return &OutageService{
		own:     own,
		current: current,
		wake:    make(chan struct{}, 1),
		known:   own.Registry,
		outage:  newOutage(own.Registry.name, rand.Text()),
	}
}

// Run reads the record until ctx ends.
func (s *OutageService) Run(ctx context.Context) {
	for backoff.Sleep(ctx, clientswitch.PollTimeout) {
		if s.refresh(ctx) != nil { // `causeway status` reports an unreachable state
			continue
		}
		// Each read appends a record to the state topic. The routes share that record if they read at the same time.
		backoff.SleepOrWake(ctx, time.Until(time.Now().Truncate(refreshInterval).Add(refreshInterval)), s.wake)
	}
}

func (s *OutageService) refresh(ctx context.Context) error {
	direction := s.current()
	if direction == nil {
		direction = s.own
	} else if !direction.Registry.View().Used() { // the leader sees the first registration without a read
		s.endOutage(direction.Registry)
		s.unstored = nil
		return nil
	}

	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, refreshInterval)
	defer cancel()
	// The leader's own registry reads only a record that has changed, so that a cutover does not wait for this read.
	if err := s.read(ctx); err != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.failedAt.IsZero() {
			s.failedAt = began
		}
		return err
	}

	// The outage ends before the write, because a write that seems to fail can still remove the registrations.
	s.endOutage(direction.Registry)
	for len(s.unstored) > 0 {
		if err := direction.Registry.update(ctx, s.unstored[0].store); err != nil {
			return err
		}
		s.unstored = s.unstored[1:]
	}
	if s.own.Registry.View().RemovedAt.After(direction.Registry.View().RemovedAt) { // another process has stored its outage
		return direction.Registry.Load(ctx)
	}
	return nil
}

func (s *OutageService) read(ctx context.Context) error {
	if err := s.own.Registry.Load(ctx); err != nil || !s.own.Registry.View().Used() {
		return err
	}
	return s.own.ReadClusterIDs(ctx)
}

func (s *OutageService) endOutage(known *Registry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.outage.ended) > 0 {
		s.unstored = append(s.unstored, s.outage)
	}
	s.outage = newOutage(s.outage.route, s.outage.process)
	s.known = known
	s.failedAt = time.Time{}
}

// remember is called with the leader's registry, which has each change before the next read.
func (s *OutageService) remember(known *Registry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.known = known
}

// LastKnown returns the version that this process has last read, and whether the direction then had the gateways.
func (s *OutageService) LastKnown() (version clientswitch.Version, owned bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.known.View()
	return v.Version, v.Owned() && v.Used()
}

// CutOff reports whether the latest read of the record has failed.
func (s *OutageService) CutOff() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.failedAt.IsZero()
}

// Report responds to an outage report. It does no I/O.
func (s *OutageService) Report(actor string, report *clientswitch.OutageReport) (*clientswitch.OutageResponse, error) {
	c, err := newContact(actor, &report.Report)
	if err != nil {
		return nil, err
	}
	backoff.Wake(s.wake)

	s.mu.Lock()
	defer s.mu.Unlock()
	return s.outage.respond(s.known.View(), c, report, !s.failedAt.IsZero()), nil
}

// Remove is Registry.Remove during an outage. The registration ends when the state is reachable again.
func (s *OutageService) Remove(ctx context.Context, name string) error {
	for began := time.Now(); ; {
		if done, err := s.removeSilent(name, began); done {
			return err
		}
		if !backoff.Sleep(ctx, clientswitch.PollTimeout) {
			return ctx.Err()
		}
	}
}

// removeSilent returns false while it is unknown whether a named instance has stopped.
func (s *OutageService) removeSilent(name string, began time.Time) (done bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failedAt.IsZero() {
		return true, fmt.Errorf("%w: the route's state is reachable again; repeat the command", route.ErrNotLeader)
	}
	v := s.known.View()
	if err = s.outage.check(v); err != nil {
		return true, fmt.Errorf("%w; %s", err, restoreState)
	}

	named := slices.DeleteFunc(v.instances(), func(c *contact) bool { return name != All && name != c.ID && name != c.Instance })
	if len(named) == 0 {
		return true, &route.NotFoundError{What: "gateway", Name: name}
	}
	for _, c := range named {
		lastReport := slices.MaxFunc([]time.Time{s.failedAt, c.at, s.outage.lastReport[c.Instance]}, time.Time.Compare)
		if lastReport.After(began) {
			return true, fmt.Errorf("%w: gateway %s is running; stop it and delete its --state first", route.ErrExists, c.ID)
		}
		if v.now.Sub(lastReport) < outageSilence {
			return false, nil
		}
	}
	for _, c := range named {
		s.outage.ended[c.Instance] = removedByOperator
	}
	return true, nil
}
