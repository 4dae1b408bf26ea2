package keys

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/offsets"
)

const (
	// A round reads the checkpoints, the offsets and the configs of the compacted topics.
	roundInterval = 5 * time.Second
	minRoundPause = 500 * time.Millisecond
	// policyInterval is how often a round reads the configs of the other topics.
	policyInterval = time.Minute
	readTimeout    = 5 * time.Second
	// catchUpTimeout is how long a comparison waits for the mirror before it confirms a difference.
	catchUpTimeout = 30 * time.Second
)

// term is the work of a Job during one term of leadership.
type term struct {
	*Deps

	policies   *policies
	partitions *partitionStates
	deletions  *deletions
	records    prometheus.Counter

	wakeRound    chan struct{}
	wakeComparer [sizeClasses]chan struct{}
	needsCommit  atomic.Bool // the next round needs the latest checkpoints
}

func newTerm(deps *Deps, records prometheus.Counter) *term {
	cache := &policies{source: deps.Source, target: deps.Target, byTopic: map[string]policy{}}
	states := &partitionStates{
		table:    resultTable(deps.Store),
		policies: cache,
		unsaved:  map[string]result{},
		trackers: map[route.Partition]*tracker{},
	}
	return &term{
		Deps:       deps,
		policies:   cache,
		partitions: states,
		deletions: &deletions{
			target:     deps.Target,
			policies:   cache,
			partitions: states,
			examined:   map[route.Partition]deletion{},
			failed:     map[route.Partition]error{},
		},
		records:      records,
		wakeRound:    make(chan struct{}, 1),
		wakeComparer: [sizeClasses]chan struct{}{make(chan struct{}, 1), make(chan struct{}, 1)},
	}
}

func (t *term) requestRound() {
	t.needsCommit.Store(true)
	backoff.Wake(t.wakeRound)
}

func (t *term) run(ctx context.Context) {
	var comparers sync.WaitGroup
	defer comparers.Wait()
	for class := range sizeClasses {
		comparers.Go(func() {
			for backoff.SleepOrWake(ctx, policyInterval, t.wakeComparer[class]) {
				for t.compareNext(ctx, class) {
					backoff.Wake(t.wakeRound) // to store the result
				}
			}
		})
	}

	// The first rounds follow each other quickly, because discovery adds the topics after the term has begun.
	for pause := minRoundPause; ctx.Err() == nil; pause = min(2*pause, roundInterval-minRoundPause) {
		start := time.Now()
		if err := t.round(ctx); err != nil { // other conditions report an unavailable store
			t.Log.Debug("failed to check the compacted topics; retrying", "error", err)
		}
		backoff.Sleep(ctx, max(minRoundPause, min(time.Since(start), roundInterval)))
		backoff.SleepOrWake(ctx, pause, t.wakeRound)
	}
}

// round updates the trackers, and stores the results.
func (t *term) round(ctx context.Context) error {
	if t.needsCommit.Swap(false) {
		t.Mirror.CommitCheckpoints(ctx)
	}
	topics := t.compactedTopics(ctx)
	readings := map[route.Partition]*reading{}
	if len(topics) > 0 {
		if err := t.partitions.load(ctx); err != nil {
			return err
		}
		var err error
		if readings, err = t.readState(ctx, topics); err != nil {
			return err
		}
		t.readSource(ctx, readings)
	}

	if t.partitions.update(readings) {
		t.needsCommit.Store(true)
	}
	for _, wake := range t.wakeComparer {
		backoff.Wake(wake)
	}
	return t.partitions.save(ctx)
}

// compactedTopics returns the mirrored topics that are compacted, or whose configs neither cluster shows.
func (t *term) compactedTopics(ctx context.Context) map[string]Topic {
	topics := t.Mirror.Topics()
	outdated := map[string]string{}
	for name, topic := range topics {
		if time.Since(t.policies.of(name).readAt) >= policyInterval {
			outdated[name] = topic.Target
		}
	}
	t.policies.read(admin.ConfigsSince(ctx, admin.Now()), outdated)
	t.policies.forget(time.Now().Add(-time.Hour))

	compacted := map[string]Topic{}
	for name, topic := range topics {
		known := t.policies.of(name)
		if hidden := known.configs == nil && !known.readAt.IsZero(); hidden || topicconfig.Compacts(known.configs) {
			compacted[name] = topic
		}
	}
	return compacted
}

// readState reads the checkpoints, and then the gaps, which a worker stores before its checkpoint passes them.
func (t *term) readState(ctx context.Context, topics map[string]Topic) (map[route.Partition]*reading, error) {
	var parts []route.Partition
	for name, topic := range topics {
		for n := range topic.Partitions {
			parts = append(parts, route.Partition{Topic: name, Partition: n})
		}
	}
	checkpoints, err := t.Mirror.Checkpoints(ctx, parts)
	if err != nil {
		return nil, err
	}
	gaps, err := offsets.Gaps(t.Store).Get(ctx, slices.Collect(maps.Keys(topics)))
	if err != nil {
		return nil, fmt.Errorf("read the known gaps: %w", err)
	}

	readings := map[route.Partition]*reading{}
	for p, checkpoint := range checkpoints {
		risk := t.partitions.withDeletions(p, riskOf(&checkpoint, gaps[p.Topic]))
		mirrored := checkpoint.SourceOffset >= 0 && !checkpoint.Sealed
		if mirrored && t.policies.of(p.Topic).compacts(risk) {
			readings[p] = &reading{checkpoint: checkpoint, risk: risk, gaps: gaps[p.Topic], target: topics[p.Topic].Target}
		}
	}
	return readings, nil
}

// readSource adds the offsets and the current delete.retention.ms to the readings.
func (t *term) readSource(ctx context.Context, readings map[route.Partition]*reading) {
	if len(readings) == 0 {
		return
	}
	targets := map[string]string{}
	for p, read := range readings {
		targets[p.Topic] = read.target
	}
	start := time.Now()
	listed := logscan.Describe(ctx, t.Source.Client, slices.Collect(maps.Keys(targets)), readTimeout)
	t.policies.read(ctx, targets)

	for p, read := range readings {
		log := listed.Of(p)
		known := t.policies.of(p.Topic)
		if log.Err != nil || known.readAt.Before(start) {
			continue
		}
		read.logStart = log.Start
		read.source = sample{end: log.End, at: start, retention: known.tombstoneRetention}
		if t.ReadCommitted {
			read.source.end = log.LastStable
		}
	}
}

// compareNext runs one comparison, and reports whether one was due.
func (t *term) compareNext(ctx context.Context, class sizeClass) bool {
	running, cancel := context.WithCancel(ctx)
	defer cancel()
	next := t.partitions.begin(class, cancel)
	if next == nil {
		return false
	}

	found, err := t.compare(running, next, class)
	t.partitions.finish(next, found, err)
	p := next.checkpoint.Partition
	if err == nil {
		t.Log.Info("compared the keys of a compacted partition",
			"topic", p.Topic, "partition", p.Partition, "differing", found.Differing, "duration", next.took)
	}
	return ctx.Err() == nil
}

// compare completes a comparison from partitionStates.begin, and runs it within the budget.
func (t *term) compare(ctx context.Context, c *comparison, class sizeClass) (difference, error) {
	p := c.source.partition
	target := c.target.partition.Topic
	// These requests precede the wait for the budget, so that an unreachable cluster does not delay other routes.
	if err := logscan.Describe(ctx, t.Source.Client, []string{p.Topic}, readTimeout).Of(p).Err; err != nil {
		return difference{}, fmt.Errorf("list the offsets on cluster %s: %w", t.Source.Name, err)
	}
	if err := logscan.Describe(ctx, t.Target.Client, []string{target}, readTimeout).Of(c.target.partition).Err; err != nil {
		return difference{}, fmt.Errorf("list the offsets on cluster %s: %w", t.Target.Name, err)
	}
	targetConfigs, _ := t.Target.describe(ctx, target) // without them, any deleted prefix counts as retention

	c.source.cluster = t.Source
	c.source.configs = t.policies.of(p.Topic).configs
	c.target.cluster = t.Target
	c.target.configs = targetConfigs[target]
	c.source.filter, c.target.filter = t.Mirror.Filters(p.Topic, target)
	c.readCommitted = t.ReadCommitted
	c.awaitMirror = func(ctx context.Context, offset route.Offset) error { return t.awaitMirror(ctx, p, offset) }
	c.throttle = func(ctx context.Context, records, bytes int64) {
		t.records.Add(float64(records))
		t.Budget.throttle(ctx, records, bytes)
	}

	slot := &t.Budget.slots[class]
	if err := slot.Lock(ctx); err != nil {
		return difference{}, err
	}
	defer slot.Unlock()
	return c.run(ctx, t.Budget.maxKeys(class))
}

// awaitMirror waits until the checkpoint of a partition has reached a source offset.
func (t *term) awaitMirror(ctx context.Context, p route.Partition, offset route.Offset) error {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	for pause := minRoundPause; ; pause *= 2 {
		t.Mirror.CommitCheckpoints(ctx)
		stored, err := t.Mirror.Checkpoints(ctx, []route.Partition{p})
		if err != nil || stored[p].SourceOffset >= offset {
			return err
		}
		if !backoff.Sleep(ctx, pause) {
			return fmt.Errorf("the mirror has not reached offset %d within %s", offset, catchUpTimeout)
		}
	}
}
