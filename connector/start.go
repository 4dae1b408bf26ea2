package connector

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/connector/recovery"
	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/loops"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/offsets"
)

// requestStart wakes startLoop. It does not block.
func (c *Connector) requestStart() { backoff.Wake(c.startRequests) }

// startLoop starts the assigned partitions that are not running, and retries with backoff. It returns an error if the
// store fails.
func (c *Connector) startLoop(ctx context.Context) error {
	const minBackoff = 200 * time.Millisecond
	delay := minBackoff
	retry := time.NewTimer(0)
	defer retry.Stop()
	for {
		select {
		case <-c.startRequests:
		case <-retry.C:
		case <-ctx.Done():
			return nil
		}
		attempt := c.newStartAttempt()
		err := attempt.run(ctx)
		c.stopLooping(ctx) // a loop check may have finished while its topic was being started
		if _, failed := errors.AsType[*offsets.StorageError](err); failed {
			return err
		}
		// Only the start attempts of this goroutine set p.lane, so reading the field needs no lock.
		if slices.ContainsFunc(attempt.parts, func(p *partition) bool { return p.lane == nil }) {
			retry.Reset(delay)
			delay = min(2*delay, c.cfg.Timers.RetryBackoffMax)
		} else {
			delay = minBackoff
		}
	}
}

// startAttempt is one attempt to start all assigned partitions that are not running. Requests are batched across its
// topics.
type startAttempt struct {
	c      *Connector
	parts  []*partition           // sorted
	topics map[string]*topicStart // by source topic; a topic that cannot start is removed
}

// topicStart is one topic of a startAttempt.
type topicStart struct {
	topics.Pair

	parts      []*partition // the partitions that have not failed in this attempt
	loopExempt bool         // parts was reduced to the partitions that need not wait for the loop check
	claim      ownership.Claim
}

func (c *Connector) newStartAttempt() *startAttempt {
	a := &startAttempt{c: c, topics: map[string]*topicStart{}}
	c.mu.Lock()
	mismatches := map[string][]string{}
	for _, p := range c.parts {
		if p.lane != nil {
			continue
		}
		topic := p.source.Topic
		if _, checked := mismatches[topic]; !checked {
			mapping, _ := c.deps.Handler.Topic(topic) // mapTopics reports the error
			mapping.Source = topic
			mismatches[topic] = c.mismatchLocked(mapping)
		}
		// The check precedes all other steps, so that no target topic or first checkpoint is created with other settings.
		p.mismatch = mismatches[topic]
		if len(p.mismatch) == 0 {
			a.parts = append(a.parts, p)
		}
	}
	c.mu.Unlock()
	slices.SortFunc(a.parts, compareSources)
	for _, p := range a.parts {
		if a.topics[p.source.Topic] == nil {
			a.topics[p.source.Topic] = &topicStart{}
		}
		a.topics[p.source.Topic].parts = append(a.topics[p.source.Topic].parts, p)
	}
	return a
}

func compareSources(a, b *partition) int { return a.source.Compare(b.source) }

func (a *startAttempt) names() []string { return slices.Sorted(maps.Keys(a.topics)) }

func (a *startAttempt) pairs() (pairs []*topics.Pair) {
	for _, name := range a.names() {
		pairs = append(pairs, &a.topics[name].Pair)
	}
	return pairs
}

// exclude removes a topic from the attempt and records why.
func (a *startAttempt) exclude(name string, err error) {
	a.c.markFailed(a.topics[name].parts, err)
	delete(a.topics, name)
}

// concurrentTopics returns how many of n topics start at the same time. Starting a topic takes several round trips to the
// store and the brokers. Concurrent topics share the round trips to the store, so a large route starts more at once.
func concurrentTopics(n int) int { return min(max(n/32, 16), 512) }

// run starts the partitions that can start. For the other partitions, it records the error as their status reason, and
// also returns the errors.
func (a *startAttempt) run(ctx context.Context) error {
	if len(a.parts) == 0 {
		return nil
	}
	source, err := supportedMetadata(ctx, a.c.deps.Source, a.names(), (*wire.Metadata).CheckSource)
	if err != nil {
		a.c.markFailed(a.parts, fmt.Errorf("source: %w", err))
		return err
	}
	a.mapTopics(source)
	if err := a.prepareTargets(ctx, source); err != nil {
		a.c.markFailed(a.parts, fmt.Errorf("target: %w", err))
		a.c.spillWithoutLanes(ctx, a.parts, source)
		return err
	}
	a.c.conflicts.CompareNew(ctx, a.pairs())
	errs := make([]error, len(a.topics))
	var group errgroup.Group
	group.SetLimit(concurrentTopics(len(a.topics)))
	for i, name := range a.names() {
		group.Go(func() error {
			t := a.topics[name]
			if errs[i] = a.c.startTopic(ctx, t); errs[i] != nil {
				a.c.markFailed(t.parts, errs[i])
			}
			return nil
		})
	}
	return errors.Join(group.Wait(), errors.Join(errs...))
}

// supportedMetadata returns metadata, or an error if the cluster is too old. It also names a topic with which the
// admin client of that cluster can connect.
func supportedMetadata(ctx context.Context, of *clients.Set, names []string, check func(*wire.Metadata) error) (*wire.Metadata, error) {
	meta, err := of.Data.Metadata(ctx, names...)
	if err != nil {
		return nil, err
	}
	of.DataAdmin.SetBootstrapTopic(meta.BootstrapTopic())
	return meta, check(meta)
}

// mapTopics sets the mapping and the source metadata of each topic.
func (a *startAttempt) mapTopics(source *wire.Metadata) {
	for _, name := range a.names() {
		t := a.topics[name]
		mapping, err := a.c.deps.Handler.Topic(name)
		t.Mapping = mapping
		t.Source = source.Topics[name]
		switch {
		case err != nil:
			a.exclude(name, status.ConfigurationInvalid.Halt(err))
		case t.Source.Err != nil || len(t.Source.Partitions) == 0:
			a.c.markSourceMissing(t.parts, t.Source.Err, time.Now())
			delete(a.topics, name)
		default: // until the partition mapping is known, the status shows the source's partition number for the target
			a.c.setTargets(t, func(p route.Partition) route.Partition {
				return route.Partition{Topic: mapping.Target, Partition: p.Partition}
			})
		}
	}
}

// setTargets records that the source topic exists, and where its partitions will be copied.
func (c *Connector) setTargets(t *topicStart, targetOf func(route.Partition) route.Partition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range t.parts {
		p.target = targetOf(p.source)
		p.sourceID = t.Source.ID
		p.missingSince = time.Time{}
	}
}

// prepareTargets checks, creates and describes the target topics. An error applies to the whole attempt.
func (a *startAttempt) prepareTargets(ctx context.Context, source *wire.Metadata) error {
	if len(a.topics) == 0 {
		return nil
	}
	var names []string
	for _, t := range a.topics {
		names = append(names, t.Mapping.Target)
	}
	slices.Sort(names)
	names = slices.Compact(names)
	target, err := supportedMetadata(ctx, a.c.deps.Target, names, (*wire.Metadata).CheckTarget)
	if err != nil {
		return err
	}
	stored, err := a.c.recovery.CheckClusters(ctx, source.ClusterID, target.ClusterID)
	if err != nil {
		return err
	}
	oneCluster := wire.SameCluster(source, target)
	for name, t := range a.topics {
		if oneCluster && t.Mapping.Target == name {
			a.exclude(name, status.SameCluster.Haltf("topic %s would be mirrored onto itself in cluster %s", name, source.ClusterID))
		} else if err := target.Topics[t.Mapping.Target].Err; errclass.Of(err) == errclass.Authorization {
			a.exclude(name, err) // the topic may exist, so it must not be treated as missing
		}
	}
	ends := loops.Identity{Source: source.ClusterID, Target: target.ClusterID, Producer: stored.ProducerID}
	a.checkLoops(ctx, loops.StepAdmit, ends)
	if len(a.topics) == 0 {
		return nil
	}
	if err = a.admit(ctx, ends); err != nil || len(a.topics) == 0 {
		return err
	}
	if err = a.checkTargetNames(ctx, target); err != nil || len(a.topics) == 0 {
		return err
	}
	failed, changed := a.c.topics.Provision(ctx, a.pairs(), target)
	for name, err := range failed {
		a.exclude(name, err)
	}
	if changed {
		if target, err = a.c.target.Metadata(ctx, names...); err != nil {
			return err
		}
	}
	a.checkLoops(ctx, loops.StepDeclare, ends)
	if len(a.topics) == 0 {
		return nil
	}
	failed, err = a.c.topics.Describe(ctx, a.pairs(), target)
	for name, err := range failed {
		a.exclude(name, err)
	}
	if err != nil {
		return err
	}
	if err = a.claimTopics(ctx); err != nil {
		return err
	}
	a.joinTargets(ctx)
	return nil
}

// joinTargets calls topics.Manager.Join for the topics that the route has not written yet, and removes those that must wait.
// A topic with a readable checkpoint never waits, because Join needs the group coordinators and copying does not.
func (a *startAttempt) joinTargets(ctx context.Context) {
	var parts []route.Partition
	for _, t := range a.topics {
		parts = append(parts, sourcesOf(t.parts)...)
	}
	stored, _ := a.c.deps.Store.Load(ctx, parts) // an error is reported later, when the partitions start
	unwritten := slices.DeleteFunc(a.pairs(), func(pair *topics.Pair) bool {
		return slices.ContainsFunc(a.topics[pair.Mapping.Source].parts, func(p *partition) bool {
			checkpoint, found := stored[p.source]
			return found && !checkpoint.TargetTopicID.Differs(pair.Target.ID)
		})
	})
	for name, reason := range a.c.topics.Join(ctx, unwritten) {
		a.c.markWaiting(a.topics[name].parts, starting, reason)
		delete(a.topics, name)
	}
}

// admit excludes the topics that Deps.Admit rejects.
func (a *startAttempt) admit(ctx context.Context, ends loops.Identity) error {
	if a.c.deps.Admit == nil {
		return nil
	}
	rejected, err := a.c.deps.Admit(ctx, ends.Source, ends.Target, a.targets())
	if err != nil {
		return err
	}
	for name, reason := range rejected {
		if !status.IsHalt(reason) {
			reason = status.RouteConflict.Halt(reason)
		}
		a.exclude(name, reason)
	}
	return nil
}

// targets maps each source topic to its target topic.
func (a *startAttempt) targets() map[string]string {
	targets := make(map[string]string, len(a.topics))
	for name, t := range a.topics {
		targets[name] = t.Mapping.Target
	}
	return targets
}

// checkLoops requests one phase of replication loop detection. It removes from this start attempt the topics that would
// be copied in a loop. It also removes the partitions that must wait for the result.
func (a *startAttempt) checkLoops(ctx context.Context, step loops.Step, ends loops.Identity) {
	waiting := map[string][]route.Partition{}
	for _, name := range a.c.loopCheck.Request(step, ends, a.targets()) {
		if t := a.topics[name]; !t.loopExempt {
			waiting[name] = sourcesOf(t.parts)
		}
	}
	exempt := a.c.loopCheck.Exempt(ctx, waiting)
	for name, err := range a.c.loops.Rejected() {
		if a.topics[name] != nil {
			a.exclude(name, status.ReplicationLoop.Halt(err))
			delete(waiting, name)
		}
	}
	a.c.mu.Lock()
	defer a.c.mu.Unlock()
	for name := range waiting {
		t := a.topics[name]
		t.loopExempt = true
		t.parts = slices.DeleteFunc(t.parts, func(p *partition) bool {
			_, ok := exempt[p.source]
			if !ok {
				p.reason = reasonLoopCheck
			}
			return !ok
		})
		if len(t.parts) == 0 {
			delete(a.topics, name)
		}
	}
}

func sourcesOf(parts []*partition) []route.Partition {
	sources := make([]route.Partition, len(parts))
	for i, p := range parts {
		sources[i] = p.source
	}
	return sources
}

// startTopic starts the partitions of one topic from their checkpoints. A partition that fails is removed from t.parts
// and does not delay the others. The returned error applies to the partitions that remain in t.parts.
func (c *Connector) startTopic(ctx context.Context, t *topicStart) error {
	c.setTargets(t, t.TargetOf)
	bySource := map[route.Partition]*partition{}
	inputs := make([]*recovery.Partition, len(t.parts))
	for i, p := range t.parts {
		bySource[p.source] = p
		inputs[i] = &p.resume
	}
	result, err := c.recovery.Resolve(ctx, &t.Pair, inputs)
	for _, failure := range result.Failures {
		var parts []*partition
		for _, source := range failure.Partitions {
			parts = append(parts, bySource[source])
			delete(bySource, source)
		}
		switch {
		case errors.Is(failure.Err, recovery.ErrPadding):
			c.markWaiting(parts, awaitingPadding, failure.Err)
		case errors.Is(failure.Err, offsets.ErrSealed): // the leader is about to unassign the partitions
			c.markWaiting(parts, starting, failure.Err)
		default:
			c.markFailed(parts, failure.Err)
		}
	}
	t.parts = slices.SortedFunc(maps.Values(bySource), compareSources)
	if err != nil {
		return err
	}
	for source, at := range result.Checkpoints {
		at.Run = bySource[source].run
		result.Checkpoints[source] = at
	}
	// Clear the Clean flag only after Resolve. Resolve reads the flag to find out whether the previous owner stopped
	// cleanly, and emits events accordingly.
	if err := c.claims.markInUse(ctx, result.Checkpoints); err != nil {
		return err
	}
	if err := c.confirmOwner(ctx, t); err != nil {
		return err
	}
	for _, at := range result.Checkpoints {
		if at.ProducerID < 0 && c.cfg.DropLoops {
			return status.ConfigurationInvalid.Haltf("the setting \"loops: drop\" needs a producer ID: %s is written without a producer ID, so other routes cannot recognize its records", at.Partition)
		}
	}
	if err := c.loopCheck.Announce(ctx, t.Mapping.Source, result.ProducerIDs, result.NewProducerID); err != nil {
		return err
	}
	if codec := t.Configs["compression.type"]; codec != "" && codec != "producer" && len(t.parts) > 0 {
		c.deps.Log.Warn("target topic sets compression.type; the broker recompresses batches that use another codec", "topic", t.Mapping.Target, "compression_type", codec)
	}
	if err := c.openSpills(ctx, t, result.Checkpoints); err != nil {
		return err
	}
	for _, p := range t.parts {
		c.startLane(ctx, &t.Pair, p, result.Checkpoints[p.source])
	}
	return nil
}

// markFailed records why partitions have not started. A halt is reported with an event, and any other error with a log
// line. Each is reported only once, even if the start is retried.
func (c *Connector) markFailed(parts []*partition, err error) {
	code, halts := status.HaltCode(err)
	if errclass.Of(err) == errclass.Authorization { // whichever step was denied, the remedy is the same
		code = status.ACLMissing
		halts = true
	}
	shutdown := errors.Is(err, context.Canceled)
	next := starting
	if halts && !shutdown {
		next = halted
	}
	var newlyHalted []*partition
	changed := false
	c.mu.Lock()
	for _, p := range parts {
		if next == halted && !p.haltReported {
			p.haltReported, newlyHalted = true, append(newlyHalted, p)
		}
		if next == halted {
			p.halt = new(code.OfPartition(p.source, err.Error()))
		}
		changed = changed || p.reason != err.Error()
		p.state = next
		p.reason = err.Error()
		c.updateSpillHoldLocked(p)
	}
	c.mu.Unlock()
	_, loop := errors.AsType[*loops.LoopError](err)
	switch {
	case len(newlyHalted) == 0:
		if changed && !shutdown {
			c.deps.Log.Warn("failed to start partitions; retrying", "partitions", len(parts), "first", parts[0].source.String(), "error", err)
		}
	case loop: // one event for the whole topic
		c.deps.Events.Emit(events.Event{
			Type:     events.LoopRejected,
			Severity: events.Error,
			Topic:    parts[0].source.Topic,
			Message:  "the topic is not copied because of a replication loop",
			Reason:   err.Error(),
		})
	default:
		kind := events.PartitionHalted
		if errors.Is(err, offsets.ErrMissing) {
			kind = events.CheckpointMissing
		}
		for _, p := range newlyHalted {
			c.deps.Events.Emit(events.Of(p.source, kind, events.Error, "the partition cannot start").Because(err.Error()))
		}
	}
}

// markSourceMissing records that the source returns no partitions for a topic. cause is the topic's error in the
// metadata, or nil. A deleted topic halts or stops its own partitions.
func (c *Connector) markSourceMissing(parts []*partition, cause error, now time.Time) {
	err := fmt.Errorf("source topic %s: %w", parts[0].source.Topic, cmp.Or(cause, topics.ErrUnknown))
	deleted := false
	if cause == nil || errclass.Of(cause) == errclass.NotFound {
		c.mu.Lock()
		for _, p := range parts {
			p.missingSince = cmp.Or(p.missingSince, now)
			deleted = deleted || now.Sub(p.missingSince) >= c.cfg.Timers.MissingTopicAfter
		}
		c.mu.Unlock()
	}
	switch {
	case !deleted:
		c.markFailed(parts, err)
	case c.cfg.On.Deleted != mirror.Stop:
		c.markFailed(parts, status.SourceTopicRecreated.Halt(err))
	default:
		for _, p := range parts {
			c.mu.Lock()
			was := p.state
			p.state = stopped
			p.reason = mirror.ReasonDeleted
			p.halt = nil
			p.haltReported = true
			c.mu.Unlock()
			if was != stopped {
				c.deps.Events.Emit(events.Of(p.source, events.TopicDeleted, events.Warning, mirror.ReasonDeleted).Because(err.Error()))
			}
		}
	}
}
