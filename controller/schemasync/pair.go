package schemasync

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/companion"
	"github.com/causeway-mirror/causeway/internal/status"
)

// registryView is one registry, with its content as of the latest read that has succeeded.
type registryView struct {
	*lister

	content *snapshot // nil before the first such read
	readAt  time.Time
	err     error // of the current round
}

func (s *registryView) refresh(ctx context.Context) {
	content, err := s.read(ctx)
	s.err = err
	if err == nil {
		s.content = content
		s.readAt = time.Now()
	}
}

func (s *registryView) responds() bool { return s.err == nil }

func (s *registryView) state() RegistryState {
	state := RegistryState{Cluster: s.client.Cluster, URL: s.client.URL}
	if s.err != nil {
		state.Error = s.err.Error()
	} else if s.content != nil {
		state.Mode = s.content.mode
	}
	return state
}

// outage describes the error, and says from when on the content is unknown.
func (s *registryView) outage() string {
	if s.readAt.IsZero() {
		return s.err.Error()
	}
	return s.err.Error() + "; last read at " + s.readAt.UTC().Format(time.RFC3339)
}

// pair is what the rounds remember about the two registries. One goroutine at a time may use it.
type pair struct {
	cfg            Config
	source, target registryView
	equality       equality
	failures       failures
	settings       settingsSync
}

func newPair(cfg Config, source, target *client) *pair {
	created := &pair{}
	created.reset(cfg, source, target)
	return created
}

func (p *pair) reset(cfg Config, source, target *client) {
	*p = pair{
		cfg:      cfg,
		source:   registryView{lister: newLister(source, cfg.MaxRegistryBytes)},
		target:   registryView{lister: newLister(target, cfg.MaxRegistryBytes)},
		equality: equality{source: source, target: target},
		settings: settingsSync{source: source, target: target, failures: &p.failures, results: map[string]settingsResult{}},
	}
}

// forget drops all contents, which will be outdated when the direction syncs again.
func (p *pair) forget() { p.reset(p.cfg, p.source.client, p.target.client) }

// read reads both registries. If one fails, its earlier content stays in use: the target can still get what the source had,
// and the report can still list what the target lacks.
func (p *pair) read(ctx context.Context) {
	var reading sync.WaitGroup
	reading.Go(func() { p.source.refresh(ctx) })
	p.target.refresh(ctx)
	reading.Wait()
}

// reachable reports whether both registries have responded to all requests of the round.
func (p *pair) reachable() bool { return p.source.responds() && p.target.responds() }

// noteError attributes the error of a request to its registry. It returns any other error.
func (p *pair) noteError(err error) error {
	failed, ofRequest := errors.AsType[*requestError](err)
	switch {
	case !ofRequest:
		return err
	case failed.client == p.source.client:
		p.source.err = err
	default:
		p.target.err = err
	}
	return nil
}

// compare returns the comparison for some topics, or nil if a registry has never been read.
func (p *pair) compare(usage *companion.Usage) *comparison {
	if p.source.content == nil || p.target.content == nil {
		return nil
	}
	p.equality.nextRound()
	c := &comparison{source: p.source.content, target: p.target.content, equality: &p.equality, targetInUse: usage.OnTarget.Any()}
	if c.syncedBackwards() { // the topics on the target use their own registry, and need nothing from a standby
		usage = &companion.Usage{Mirrored: usage.Mirrored}
	}
	c.selected = selectSubjects(p.cfg, c.source, usage)
	return c
}

// conditions returns the outages.
func (p *pair) conditions() (all []status.Condition) {
	if p.target.err != nil {
		all = append(all, status.TargetRegistryUnreachable.OfRoute(p.target.outage()))
	}
	if p.source.err != nil {
		all = append(all, status.SourceRegistryUnreachable.OfRoute(p.source.outage()))
	}
	return all
}
