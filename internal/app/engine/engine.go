package engine

import (
	"context"
	"fmt"
	"maps"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/loops"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/mirror/takeover"
	"github.com/causeway-mirror/causeway/offsets"
)

// Deps are what an Engine is built from besides the file.
type Deps struct {
	Log        hclog.Logger
	Registerer prometheus.Registerer
	Store      offsets.Store
	Events     *events.Log
	Handler    *handler.Handler
	Admit      connector.AdmitFunc
	Share      bool // other workers run the partitions that this one does not
}

// Engine is the data path of a route on one worker: the connector in the API's words.
type Engine struct {
	*connector.Connector

	worker   string
	events   *events.Log
	clusters []cluster.Config
	limits   atomic.Pointer[config.Limits] // of the latest configuration
}

// New builds the data path; it does no IO.
func New(f *config.File, worker string, deps Deps) (*Engine, error) {
	cfg, err := Config(f, time.Now())
	if err != nil {
		return nil, err
	}
	cfg.Share = deps.Share
	c, err := connector.New(cfg, connector.Deps{
		Log: deps.Log, Registerer: deps.Registerer, Route: f.RouteName(), Worker: worker, Source: f.Route.Source, Target: f.Route.Target,
		Store: deps.Store, Events: deps.Events, Handler: deps.Handler, Admit: deps.Admit,
	})
	if err != nil {
		return nil, err
	}
	e := &Engine{Connector: c, worker: worker, events: deps.Events, clusters: []cluster.Config{f.Route.Source, f.Route.Target}}
	e.limits.Store(&f.Route.Limits)
	return e, nil
}

// LimitMemory applies worker.memory to the whole process. Near the limit, the runtime collects garbage more often.
func LimitMemory(f *config.File) {
	debug.SetMemoryLimit(int64(f.Worker.Memory))
	batch.SetMemoryLimit(int64(f.Worker.Memory))
}

// Reconfigure applies a reloaded file. A rate from SetRecordRate stays unless route.limits has changed.
func (e *Engine) Reconfigure(f *config.File) {
	e.Connector.Reconfigure(Selection(f))
	if *e.limits.Swap(&f.Route.Limits) != f.Route.Limits {
		e.SetRecordRate(f.Route.Limits.RecordsPerSecond)
	}
}

// SetRecordRate replaces route.limits.records_per_second.
func (e *Engine) SetRecordRate(perSecond float64) {
	e.SetLimits(mirror.Limits{RecordsPerSecond: perSecond, BytesPerSecond: float64(e.limits.Load().BytesPerSecond)})
}

// Run runs the connector, and looks after the certificates meanwhile.
func (e *Engine) Run(ctx context.Context) error {
	var watching sync.WaitGroup
	defer watching.Wait()
	running, stop := context.WithCancel(ctx)
	defer stop()
	watching.Go(func() { warnOfExpiry(running, e.events, e.clusters) })
	return e.Connector.Run(ctx)
}

// shortTimers is set by the linker for process tests (testkit.ShortTimers), so nothing can set it in a release.
var shortTimers string

// Config maps the file; now is what a start some time back is counted from.
func Config(f *config.File, now time.Time) (connector.Config, error) {
	inFlight, err := f.InFlight()
	if err != nil {
		return connector.Config{}, err
	}
	cfg := connector.DefaultConfig()
	if shortTimers != "" {
		cfg.Timers.HaltRetryInterval /= 5
		cfg.Timers.MissingTopicAfter /= 5
		cfg.DataLossGracePeriod /= 5
	}
	cfg.Streams, cfg.Fetchers, cfg.MemoryBytes = f.Worker.Streams, f.Worker.Fetchers, int64(f.Worker.Memory)
	cfg.InFlightBytes, cfg.AckWindow = inFlight, f.Worker.AckWindow
	cfg.MaxRequestBytes = int(f.Worker.MaxRequestSize)
	cfg.CommitInterval, cfg.ShutdownTimeout = f.Worker.CommitInterval.Duration(), f.Worker.ShutdownTimeout.Duration()
	cfg.Isolation, cfg.CreateTopics = f.Route.Isolation, f.Route.Topics.Create
	cfg.ReplicationFactor, cfg.TopicConfigs = int16(f.Route.Topics.ReplicationFactor), f.Route.Sync.Configs
	cfg.Limits = mirror.Limits{RecordsPerSecond: f.Route.Limits.RecordsPerSecond, BytesPerSecond: float64(f.Route.Limits.BytesPerSecond)}
	cfg.Selection = Selection(f)
	cfg.DropLoops = f.Route.Loops == config.LoopsDrop
	cfg.LoopInterval = f.Route.Topics.DiscoverInterval.Duration()
	cfg.TransactionStallTimeout = f.Route.TransactionStallTimeout.Duration()
	cfg.On = mirror.PoliciesOf(f.Route.On)
	cfg.Spill = f.Spill()
	cfg.DeadLetter = f.Route.DeadLetter.Topic
	cfg.Ownership = ownership(f)
	cfg.Start = f.Route.Start
	if back, err := time.ParseDuration(f.Route.Start); err == nil {
		cfg.Start = now.Add(-back).UTC().Format(time.RFC3339)
	}
	return cfg, nil
}

// company says of a topic who else may have one of its partitions at the same time.
func ownership(f *config.File) func(topic string) takeover.Ownership {
	return func(topic string) takeover.Ownership {
		switch {
		case f.Replicas(topic) > 1:
			return takeover.HotStandby
		case f.Controller.Rebalance.Handover == config.HandoverOverlap:
			return takeover.Handover
		default:
			return takeover.Exclusive
		}
	}
}

// Selection is what the route takes of its source by name.
func Selection(f *config.File) loops.Selection {
	return loops.Selection{Include: f.Route.Topics.Include, Exclude: f.Route.Topics.Exclude, Rename: f.Renamed()}
}

// Snapshot translates the connector's status.
func (e *Engine) Snapshot() api.Snapshot {
	status := e.Status()
	s := api.Snapshot{State: status.State, Reason: status.Reason, Unreachable: status.Unreachable, Partitions: make([]api.Partition, len(status.Partitions))}
	for i := range status.Partitions {
		p := &status.Partitions[i]
		if status.Unreachable != "" { // the offsets that the lag is computed from are stale
			p.LagRecords, p.LagBytes = -1, -1
			if p.State == api.StateMirroring {
				p.State, p.Reason = api.StateDegraded, status.Reason
			}
		}
		s.Partitions[i] = api.Partition{
			Topic: p.Source.Topic, Partition: p.Source.Partition, TargetTopic: p.Target.Topic, TargetPartition: p.Target.Partition,
			Worker: e.worker, State: p.State, Reason: p.Reason,
			Extent:   api.Extent{SourceStart: p.Extent.Start, SourceEnd: p.Extent.End, SourceLastStable: p.Extent.LastStable},
			Position: p.Position, Acked: p.Acked, Committed: p.Committed, TargetEnd: p.TargetEnd,
			LagRecords: p.LagRecords, LagBytes: p.LagBytes, LagSeconds: p.LagSeconds, RecordsPerSecond: p.RecordsPerSecond, BytesPerSecond: p.BytesPerSecond,
			SpilledBytes: p.SpilledBytes, Path: p.Path, LastError: p.LastError, Risk: p.Risk, HeldBackRecords: p.HeldBack,
			SourceTopicID: p.SourceTopicID.String(),
		}
	}
	return s
}

// Excluded lists the topics that are not copied since they would come back to where they come from.
func (e *Engine) Excluded() []api.Excluded {
	circling := e.Circling()
	out := make([]api.Excluded, 0, len(circling))
	for _, topic := range slices.Sorted(maps.Keys(circling)) {
		out = append(out, api.Excluded{Topic: topic, Reason: circling[topic]})
	}
	return out
}

// WaitCaughtUp asks the connector, for every topic at once if none is named. Then lag holds for each topic, and present is their sum.
func (e *Engine) WaitCaughtUp(ctx context.Context, topic string, lag int64) (present int64, ok bool, err error) {
	names := map[string]struct{}{topic: {}}
	if topic == "" {
		clear(names)
		for _, p := range e.Status().Partitions {
			names[p.Source.Topic] = struct{}{}
		}
	}
	type answer struct {
		present int64
		ok      bool
	}
	answers := make([]answer, len(names))
	i := 0
	group, waiting := errgroup.WithContext(ctx)
	for name := range names {
		at := &answers[i]
		i++
		group.Go(func() (err error) {
			at.present, at.ok, err = e.Connector.WaitCaughtUp(waiting, name, lag)
			return err
		})
	}
	if err = group.Wait(); err != nil {
		return 0, false, fmt.Errorf("check the offsets: %w", err)
	}
	ok = true
	for _, a := range answers {
		present += a.present
		ok = ok && a.ok
	}
	return present, ok, nil
}
