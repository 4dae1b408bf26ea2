package worker

import (
	"cmp"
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
	"github.com/causeway-mirror/causeway/connector/padding"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/loops"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/offsets"
)

// Deps are the dependencies of an Engine.
type Deps struct {
	Log            hclog.Logger
	Registerer     prometheus.Registerer
	Source, Target *clients.Set
	Store          offsets.Store
	Events         *events.Log
	Handler        *handler.Handler
	Admit          connector.AdmitFunc
	// Resources is the route's share of the process's memory and spill limits. If it is nil, the route has them to itself.
	Resources *Share
}

// Engine is the data path of a route on one worker. It adapts connector.Connector to the interfaces of the API.
type Engine struct {
	*connector.Connector

	worker   string
	events   *events.Log
	clusters []cluster.Config
	limits   atomic.Pointer[config.Limits] // the rate limits from the latest configuration
}

// New builds the data path. It does no I/O.
func New(f *config.File, worker string, deps Deps) (*Engine, error) {
	cfg, err := Config(f, time.Now())
	if err != nil {
		return nil, err
	}
	if cfg.DropLoops {
		deps.Log.Warn("route.loops is drop: " + config.LoopsDropWarning)
	}
	share := cmp.Or(deps.Resources, &Share{})
	c, err := connector.New(cfg, connector.Deps{
		Log: deps.Log, Registerer: deps.Registerer, Route: f.RouteName(), Worker: worker, Source: deps.Source, Target: deps.Target,
		Store: deps.Store, Events: deps.Events, Handler: deps.Handler, Admit: deps.Admit, Buffers: share.buffers, SpillSpace: share.spill,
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

// Reconfigure applies a reloaded configuration file. A rate limit that was set with SetRecordRate stays in effect
// unless route.limits has changed in the file.
func (e *Engine) Reconfigure(f *config.File) {
	e.Connector.Reconfigure(Selection(f))
	if *e.limits.Swap(&f.Route.Limits) != f.Route.Limits {
		e.SetRecordRate(f.Route.Limits.RecordsPerSecond)
	}
}

// SetRecordRate overrides the configured rate limit route.limits.records_per_second.
func (e *Engine) SetRecordRate(perSecond float64) {
	e.SetLimits(mirror.Limits{RecordsPerSecond: perSecond, BytesPerSecond: float64(e.limits.Load().BytesPerSecond)})
}

// Run runs the connector and the certificate expiry check until ctx ends.
func (e *Engine) Run(ctx context.Context) error {
	var watching sync.WaitGroup
	defer watching.Wait()
	running, stop := context.WithCancel(ctx)
	defer stop()
	watching.Go(func() { warnOfExpiry(running, e.events, e.clusters) })
	return e.Connector.Run(ctx)
}

// shortTimers shortens timers in end-to-end tests. Only a linker flag sets it (see testkit.ShortTimers), so it cannot
// be enabled in a release binary.
var shortTimers string

// Config converts the configuration file to a connector configuration. A duration in route.start is subtracted from the
// given current time to get the start time.
func Config(f *config.File, now time.Time) (connector.Config, error) {
	inFlight, err := f.InFlight()
	if err != nil {
		return connector.Config{}, err
	}
	cfg := connector.DefaultConfig()
	cfg.AtLeastOnce = f.AtLeastOnce()
	if cfg.TargetCodecs, err = f.TargetCodecs(); err != nil {
		return connector.Config{}, err
	}
	if shortTimers != "" {
		cfg.Timers.HaltRetryInterval /= 5
		cfg.Timers.MissingTopicAfter /= 5
		cfg.DataLossGracePeriod /= 5
	}
	cfg.Streams, cfg.Fetchers, cfg.MemoryBytes = f.Worker.Streams, f.Worker.Fetchers, int64(f.Worker.Memory)
	cfg.InFlightBytes = inFlight
	cfg.MaxRequestBytes = int(f.Worker.MaxRequestSize)
	cfg.Merge, cfg.Linger = f.Worker.MergeBatches, f.Worker.Linger.Duration()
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
	cfg.Start, cfg.PreserveOffsets = f.Route.Start, f.Route.PreserveOffsets
	if back, err := time.ParseDuration(f.Route.Start); err == nil {
		cfg.Start = now.Add(-back).UTC().Format(time.RFC3339)
	}
	return cfg, nil
}

// Selection returns the topic patterns and the rename rule of the route.
func Selection(f *config.File) loops.Selection {
	return loops.Selection{Include: f.Route.Topics.Include, Exclude: f.Route.Topics.Exclude, Rename: f.UniformRenamePattern()}
}

// Snapshot returns the connector's status in the API's format.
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
			LogOffsets: api.LogOffsets{SourceStart: p.LogOffsets.Start, SourceEnd: p.LogOffsets.End, SourceLastStable: p.LogOffsets.LastStable},
			Position:   p.Position, Acked: p.Acked, Committed: p.Committed, TargetEnd: p.TargetEnd,
			LagRecords: p.LagRecords, LagBytes: p.LagBytes, LagSeconds: p.LagSeconds, RecordsPerSecond: p.RecordsPerSecond, BytesPerSecond: p.BytesPerSecond,
			SpilledBytes: p.SpilledBytes, Path: p.Path, LastError: p.LastError, Risk: p.Risk, HeldBackRecords: p.HeldBack,
			Offsets: string(p.Offsets.Alignment), OffsetsReason: p.Offsets.Reason, Padding: paddingOf(p.Padding),
			SourceTopicID: p.SourceTopicID.String(), Throttled: p.Throttled, Delivery: status.Delivery,
			RecoveryPointSeconds: recoveryPointSeconds(p),
		}
	}
	return s
}

func paddingOf(p *padding.Progress) *api.Padding {
	if p == nil {
		return nil
	}
	out := &api.Padding{From: p.From, Reached: p.Reached, To: p.To, SecondsRemaining: -1}
	if p.Remaining >= 0 {
		out.SecondsRemaining = p.Remaining.Seconds()
	}
	return out
}

// recoveryPointSeconds returns the recovery point as far as the worker knows it, or -1. The leading controller corrects
// and completes this value (see package recoverypoint).
func recoveryPointSeconds(p *connector.PartitionStatus) float64 {
	switch {
	case !p.OldestQueued.IsZero():
		return max(time.Since(p.OldestQueued), time.Millisecond).Seconds()
	case p.State == api.StateMirroring && p.LagRecords == 0:
		return 0
	}
	return -1
}

// Excluded lists the topics that are not copied because they would form a replication loop.
func (e *Engine) Excluded() []api.Excluded {
	looping := e.LoopingTopics()
	out := make([]api.Excluded, 0, len(looping))
	for _, topic := range slices.Sorted(maps.Keys(looping)) {
		out = append(out, api.Excluded{Topic: topic, Reason: looping[topic]})
	}
	return out
}

// WaitCaughtUp implements api.Mirror. If topic is empty, it waits for all topics concurrently. The maximum lag then
// applies to each topic separately, and the returned lag is the sum over all topics.
func (e *Engine) WaitCaughtUp(ctx context.Context, topic string, lag int64) (present int64, ok bool, err error) {
	names := map[string]struct{}{topic: {}}
	if topic == "" {
		clear(names)
		for _, p := range e.Status().Partitions {
			names[p.Source.Topic] = struct{}{}
		}
	}
	type result struct {
		present int64
		ok      bool
	}
	results := make([]result, len(names))
	i := 0
	group, waiting := errgroup.WithContext(ctx)
	for name := range names {
		at := &results[i]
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
	for _, a := range results {
		present += a.present
		ok = ok && a.ok
	}
	return present, ok, nil
}
