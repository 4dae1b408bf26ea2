package connector

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// riskConfigConflict means that the target topic deletes data earlier than the source, or may do so.
const riskConfigConflict riskKind = "config_conflict"

// configWatch holds the latest comparison of each target topic's configs with those of its source topics.
type configWatch struct {
	mu       sync.Mutex // guards byTarget; only the lock of risks is taken while it is held
	byTarget map[string]configState
}

// configState is the result of the comparisons of one target topic.
type configState struct {
	readAt    time.Time
	sources   []string // the source topics on this worker
	reporter  bool     // this worker emits the topic's events
	compared  bool     // a comparison has succeeded
	conflicts []topicconfig.Conflict
	err       error  // why the latest comparison failed; conflicts is then from an earlier one
	reported  string // the reason of the latest event, or "" after a comparison without conflicts
}

// denied reports whether the comparison fails until an operator changes something, such as an ACL.
func (s configState) denied() bool {
	class := cluster.Classify(s.err)
	return class == cluster.Authorization || class == cluster.Invalid
}

// pending reports whether the first comparison has failed with a retriable error.
func (s configState) pending() bool { return !s.compared && !s.denied() }

// risk returns why the data is not safe in the target topic, or "".
func (s configState) risk(target string) string {
	if s.pending() {
		return fmt.Sprintf("the configs of target topic %s have not been compared with the source's yet: %v", target, s.err)
	}
	return topicconfig.Describe(target, topicconfig.Deleting(s.conflicts))
}

// record stores a comparison and updates the risks. It returns the new state, and whether it must be reported.
func (w *configWatch) record(target string, next configState, r *risks) (state configState, report bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	last := w.byTarget[target]
	if next.readAt.Before(last.readAt) { // a starting partition and the periodic comparison can overlap
		next.readAt, next.conflicts, next.err = last.readAt, last.conflicts, last.err
	}
	next.compared = next.err == nil || last.compared
	if next.err != nil {
		next.conflicts = last.conflicts
	}
	switch {
	case !next.reporter:
	case next.err == nil:
		next.reported = topicconfig.Describe(target, next.conflicts)
	case next.denied():
		next.reported = next.err.Error()
	default:
		next.reported = last.reported
	}
	w.byTarget[target] = next
	for _, source := range next.sources {
		r.setTopic(riskConfigConflict, source, next.risk(target))
	}
	return next, next.reporter && next.reported != last.reported
}

// forget removes the state of the topics that had left this worker when local was listed.
func (w *configWatch) forget(local topicGroups, listedAt time.Time, r *risks) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for target, s := range w.byTarget {
		if !s.readAt.Before(listedAt) {
			continue
		}
		s.sources = slices.DeleteFunc(slices.Clone(s.sources), func(source string) bool {
			left := !slices.Contains(local[target], source)
			if left {
				r.setTopic(riskConfigConflict, source, "")
			}
			return left
		})
		if w.byTarget[target] = s; len(s.sources) == 0 {
			delete(w.byTarget, target)
		}
	}
}

// covers reports whether the state of a target topic was recorded for these source topics and this role.
func (w *configWatch) covers(target string, sources []string, reporter bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	s, known := w.byTarget[target]
	return known && slices.Equal(s.sources, sources) && s.reporter == reporter
}

// targets lists the target topics whose state matches.
func (w *configWatch) targets(match func(configState) bool) (targets []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for target, s := range w.byTarget {
		if match(s) {
			targets = append(targets, target)
		}
	}
	return targets
}

// configLoop repeats the comparisons, because the configs can change on either cluster at any time.
func (c *Connector) configLoop(ctx context.Context) {
	all, retry := time.NewTicker(c.cfg.LoopInterval), time.NewTicker(min(c.cfg.LoopInterval, c.cfg.Timers.HealthInterval))
	defer all.Stop()
	defer retry.Stop()
	for {
		select {
		case now := <-all.C:
			local, _ := c.localTopics()
			c.admin.configs.forget(local, now, &c.risks)
			c.compareConfigs(ctx, ctx, c.admin.configs.targets(func(configState) bool { return true }))
		case <-retry.C:
			c.compareConfigs(ctx, ctx, c.admin.configs.targets(configState.pending))
		case <-ctx.Done():
			return
		}
	}
}

// startComparisonTimeout limits how long the comparisons delay the control loop. A topic that was not compared in time
// is at risk until configLoop has compared it.
const startComparisonTimeout = 2 * time.Second

// compareBeforeStart compares the topics that configLoop does not cover yet, so that a partition never appears caught
// up before its topic has been compared. A failed comparison does not prevent the start.
func (c *Connector) compareBeforeStart(ctx context.Context, byTopic map[string]*pair) {
	local, reporter := c.localTopics()
	targets := map[string]bool{}
	for _, t := range byTopic {
		if target := t.topic.Target; t.topic.Source != "" && !c.admin.configs.covers(target, local[target], reporter[target]) {
			targets[target] = true
		}
	}
	readCtx, cancel := context.WithTimeout(ctx, startComparisonTimeout)
	defer cancel()
	c.compareConfigs(ctx, readCtx, slices.Collect(maps.Keys(targets)))
}

// compareConfigs compares target topics with their source topics, and reports the conflicts that have changed.
// readCtx limits only the requests to Kafka.
func (c *Connector) compareConfigs(ctx, readCtx context.Context, targets []string) {
	if len(targets) == 0 {
		return
	}
	local, reporter := c.localTopics()
	targets = slices.DeleteFunc(targets, func(target string) bool { return local[target] == nil })
	slices.Sort(targets)
	var reports, denials []events.Event
	for chunk := range slices.Chunk(targets, topicsPerLook) {
		for target, next := range c.readConflicts(readCtx, chunk, local) {
			next.sources, next.reporter = local[target], reporter[target]
			switch state, report := c.admin.configs.record(target, next, &c.risks); {
			case !report:
			case state.err != nil:
				const message = "topic configs cannot be compared; the target may delete data earlier than the source"
				denials = append(denials, conflictEvent(local[target][0], message, state.reported))
			case state.reported == "":
				c.deps.Log.Info("config conflict resolved", "topic", local[target][0], "target_topic", target)
			default:
				const message = "the target topic's configs conflict with the source's"
				reports = append(reports, conflictEvent(local[target][0], message, state.reported))
			}
		}
	}
	if len(denials) > 1 { // one missing ACL usually affects all topics, so one event covers them
		e := denials[0]
		e.Topic, e.Reason = "", fmt.Sprintf("%d topics are affected, for example: %s", len(denials), e.Reason)
		denials = []events.Event{e}
	}
	c.reportConflicts(ctx, append(denials, reports...))
}

// readConflicts returns the conflicts of each target topic, or the error that prevented the comparison.
func (c *Connector) readConflicts(ctx context.Context, targets []string, local topicGroups) map[string]configState {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	readAt, groups := time.Now(), topicGroups{}
	for _, target := range targets {
		groups[target] = local[target]
	}
	sources := c.describeSources(ctx, groups)
	configs := describeConfigs(ctx, c.admin.target, targets)
	meta, err := c.target.Metadata(ctx, targets...)
	states := make(map[string]configState, len(targets))
	for _, target := range targets {
		state := configState{readAt: readAt, err: cmp.Or(err, sources[target].err, configs[target].err)}
		switch {
		case err == nil && len(meta.Topics[target].Partitions) == 0: // its partitions report the details
			state.err = fmt.Errorf("target topic %s: %w", target, errUnknownTopic)
		case state.err == nil:
			state.conflicts = c.cfg.TopicConfigs.Conflicts(sources[target].topics, topicconfig.Target{
				Partitions: int32(len(meta.Topics[target].Partitions)), Configs: configs[target].values,
			})
		}
		states[target] = state
	}
	return states
}

// localTopics returns the topics of this worker, and the target topics whose conflicts it reports as events. In a
// cluster, every worker compares its own topics, but only the owner of partition 0 emits the event.
func (c *Connector) localTopics() (local topicGroups, reporter map[string]bool) {
	targetOf, reporter := map[string]string{}, map[string]bool{}
	c.mu.Lock()
	for _, p := range c.parts {
		if p.target.Topic != "" {
			targetOf[p.source.Topic] = p.target.Topic
			reporter[p.target.Topic] = reporter[p.target.Topic] || !c.cfg.Share || p.source.Partition == 0
		}
	}
	c.mu.Unlock()
	local = topicGroups{}
	for _, source := range slices.Sorted(maps.Keys(targetOf)) {
		local[targetOf[source]] = append(local[targetOf[source]], source)
	}
	return local, reporter
}

func conflictEvent(source, message, reason string) events.Event {
	return events.Event{Type: events.ConfigConflict, Severity: events.Warning, Topic: source, Message: message, Reason: reason}
}

// maxStoredConflicts limits the events that one comparison stores. The store keeps offsets.MaxEvents events, and a
// wrong default on thousands of topics must not evict the errors.
const maxStoredConflicts = 100

// reportConflicts emits events. In a cluster it also stores them, because the controller lists stored events only.
func (c *Connector) reportConflicts(ctx context.Context, reports []events.Event) {
	for i, e := range reports {
		if c.cfg.Share && i < maxStoredConflicts {
			c.deps.Events.EmitStored(e)
		} else {
			c.deps.Events.Emit(e)
		}
	}
	if !c.cfg.Share || len(reports) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	if err := c.deps.Events.Flush(ctx); err != nil { // an idle topic has no commit that would flush them
		c.deps.Log.Warn("failed to store events; retrying with the next commit", "err", err)
	}
}
