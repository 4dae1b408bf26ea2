package topics

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// Assignment lists the topics that are assigned to one worker.
type Assignment struct {
	Groups Groups // the source topics of each target topic, sorted
	// Reports has the target topics for which this worker emits config conflict events. Every worker
	// compares the configs of its own topics, but only the owner of partition 0 emits the event.
	Reports map[string]bool
}

// ConflictMonitor compares the configs of target topics with those of their source topics.
//
// If a source topic starts to keep its records longer, the monitor raises the limits of a synced target topic itself.
// Waiting for the next round of config sync would degrade the route after every such change, and a grace period would
// hide a target that rejects the change.
type ConflictMonitor struct {
	manager  *Manager
	assigned func() Assignment

	mu       sync.Mutex             // guards the maps; no other lock is taken while it is held
	byTarget map[string]configState // the latest comparisons
	risks    map[string]string      // by source topic; only of the topics that have one
}

// NewConflictMonitor returns a ConflictMonitor. It does no I/O.
func NewConflictMonitor(m *Manager, assigned func() Assignment) *ConflictMonitor {
	return &ConflictMonitor{manager: m, assigned: assigned, byTarget: map[string]configState{}, risks: map[string]string{}}
}

// Risk returns why the target may delete the records of a source topic earlier than the source does, or "".
func (w *ConflictMonitor) Risk(source string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.risks[source]
}

// TopicsAtRisk returns the source topics that have a Risk.
func (w *ConflictMonitor) TopicsAtRisk() map[string]bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	topics := make(map[string]bool, len(w.risks))
	for source := range w.risks {
		topics[source] = true
	}
	return topics
}

// configState is the result of comparing one target topic's configs with those of its source topics.
type configState struct {
	readAt    time.Time
	sources   []string // the source topics on this worker
	reporter  bool     // this worker emits the topic's events
	compared  bool     // a comparison has succeeded
	conflicts []topicconfig.Conflict
	syncing   []string // the keys of the conflicts that config sync will resolve or report
	command   string   // stops the deletions of the conflicts, and deletes nothing; empty if there is none
	err       error    // why the latest comparison failed; if set, conflicts holds an earlier result
	reported  string   // the reason of the latest event, or "" after a comparison without conflicts
}

// pending reports whether the topic's configs have not been compared yet because of a retriable error.
func (s configState) pending() bool { return !s.compared && !rejected(s.err) }

// syncRecheckInterval is how often a conflict that config sync should resolve is checked. The topic's partitions are
// degraded until the worker has seen the change.
const syncRecheckInterval = 5 * time.Second

// due reports whether the topic should be compared before the next regular comparison. A conflict that deletes nothing
// degrades no partition, and can last for ever on a target that rejects the change.
func (s configState) due() bool {
	awaitsSync := len(s.syncing) > 0 && len(topicconfig.Deleting(s.conflicts)) > 0
	return s.pending() || awaitsSync && time.Since(s.readAt) >= syncRecheckInterval
}

// unsynced returns the conflicts that config sync does not handle. Only those are reported by the worker.
func (s configState) unsynced() []topicconfig.Conflict {
	return slices.DeleteFunc(slices.Clone(s.conflicts), func(c topicconfig.Conflict) bool {
		return slices.Contains(s.syncing, c.Key)
	})
}

// deletingUntilSync returns the conflicts that delete records, and that config sync handles.
func (s configState) deletingUntilSync() []topicconfig.Conflict {
	return slices.DeleteFunc(topicconfig.Deleting(s.conflicts), func(c topicconfig.Conflict) bool {
		return !slices.Contains(s.syncing, c.Key)
	})
}

// risk returns why the target topic might delete records earlier than the source, or "".
func (s configState) risk(target string) string {
	if s.pending() {
		return fmt.Sprintf("the configs of target topic %s have not been compared with the source's yet: %v", target, s.err)
	}
	risk := topicconfig.Describe(target, topicconfig.Deleting(s.conflicts))
	if risk != "" && s.command != "" {
		risk += "; to keep the records, run `" + s.command + "`"
	}
	return risk
}

// record stores the result of a config comparison and updates the risks. It returns the new state, and whether an event
// must be emitted.
func (w *ConflictMonitor) record(target string, next configState) (state configState, report bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	last := w.byTarget[target]
	if next.readAt.Before(last.readAt) { // a starting partition and the periodic comparison can overlap
		next.readAt = last.readAt
		next.conflicts = last.conflicts
		next.syncing = last.syncing
		next.command = last.command
		next.err = last.err
	}
	next.compared = next.err == nil || last.compared
	if next.err != nil {
		next.conflicts = last.conflicts
		next.command = last.command
	}
	switch {
	case !next.reporter:
	case next.err == nil:
		next.reported = topicconfig.Describe(target, next.unsynced())
	case rejected(next.err):
		next.reported = next.err.Error()
	default:
		next.reported = last.reported
	}

	w.byTarget[target] = next
	risk := next.risk(target)
	for _, source := range next.sources {
		if risk == "" {
			delete(w.risks, source)
		} else {
			w.risks[source] = risk
		}
	}
	return next, next.reporter && next.reported != last.reported
}

// forget removes the state of the topics that are no longer assigned to this worker. listedAt is the time at which the
// assigned topics were listed.
func (w *ConflictMonitor) forget(local Groups, listedAt time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for target, s := range w.byTarget {
		if !s.readAt.Before(listedAt) {
			continue
		}
		s.sources = slices.DeleteFunc(slices.Clone(s.sources), func(source string) bool {
			left := !slices.Contains(local[target], source)
			if left {
				delete(w.risks, source)
			}
			return left
		})
		w.byTarget[target] = s
		if len(s.sources) == 0 {
			delete(w.byTarget, target)
		}
	}
}

// targets lists the target topics whose state matches.
func (w *ConflictMonitor) targets(match func(configState) bool) (targets []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for target, s := range w.byTarget {
		if match(s) {
			targets = append(targets, target)
		}
	}
	return targets
}

// Run repeats all comparisons for each value of allDue, with configs that were read after that moment. Send values
// periodically, because the configs can change on either cluster at any time. A first comparison that has failed is
// repeated after retryInterval. Run returns when ctx ends.
func (w *ConflictMonitor) Run(ctx context.Context, allDue <-chan admin.Moment, retryInterval time.Duration) {
	retry := time.NewTicker(retryInterval)
	defer retry.Stop()
	for {
		select {
		case since := <-allDue:
			listedAt := time.Now()
			w.forget(w.assigned().Groups, listedAt)
			w.compare(ctx, admin.ConfigsSince(ctx, since), w.targets(func(configState) bool { return true }))
		case <-retry.C:
			w.compare(ctx, admin.ConfigsSince(ctx, admin.Now()), w.targets(configState.due))
		case <-ctx.Done():
			return
		}
	}
}

// startComparisonTimeout limits how long comparing topic configs delays the start of partitions. A topic that was not
// compared in time is reported as at risk until Run has compared it.
const startComparisonTimeout = 2 * time.Second

// CompareNew compares the source and target configs of newly assigned topics. Call it before their partitions start, so
// that a partition never appears caught up before its topic's configs have been compared. The configs are read after
// the moment since.
func (w *ConflictMonitor) CompareNew(ctx context.Context, pairs []*Pair, since admin.Moment) {
	local := w.assigned()
	var targets []string
	w.mu.Lock()
	for _, p := range pairs {
		target := p.Mapping.Target
		if s := w.byTarget[target]; !slices.Equal(s.sources, local.Groups[target]) || s.reporter != local.Reports[target] {
			targets = append(targets, target)
		}
	}
	w.mu.Unlock()
	readCtx, cancel := context.WithTimeout(admin.ConfigsSince(ctx, since), startComparisonTimeout)
	defer cancel()
	w.compare(ctx, readCtx, targets)
}

// compare compares target topics with their source topics, and reports the conflicts that have changed.
// readCtx limits only the requests to Kafka.
func (w *ConflictMonitor) compare(ctx, readCtx context.Context, targets []string) {
	if len(targets) == 0 {
		return
	}
	assigned := w.assigned()
	local := assigned.Groups
	targets = slices.DeleteFunc(targets, func(target string) bool { return local[target] == nil })
	slices.Sort(targets)
	var reports, denials []events.Event
	for chunk := range slices.Chunk(slices.Compact(targets), MaxPerRequest) {
		for target, next := range w.read(readCtx, chunk, local) {
			next.sources = local[target]
			next.reporter = assigned.Reports[target]
			switch state, report := w.record(target, next); {
			case !report:
			case state.err != nil:
				const message = "topic configs cannot be compared; the target may delete data earlier than the source"
				denials = append(denials, conflictEvent(local[target][0], message, state.reported))
			case state.reported == "":
				w.manager.deps.Log.Info("config conflict resolved", "topic", local[target][0], "target_topic", target)
			default:
				const message = "the target topic's configs conflict with the source's"
				reports = append(reports, conflictEvent(local[target][0], message, state.reported))
			}
		}
	}

	if len(denials) > 1 { // one missing ACL usually affects all topics, so one event covers them
		e := denials[0]
		e.Topic = ""
		e.Reason = fmt.Sprintf("%d topics are affected, for example: %s", len(denials), e.Reason)
		denials = []events.Event{e}
	}
	w.manager.storeEvents(ctx, append(denials, reports...))
}

// isNew reports whether a conflict has appeared since an earlier comparison. Config sync retries the other conflicts.
func (w *ConflictMonitor) isNew(target string, conflict topicconfig.Conflict) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	last := w.byTarget[target]
	return last.compared && !slices.Contains(last.conflicts, conflict)
}

// read returns the conflicts of each target topic, or the error that prevented the comparison. It first tries
// to resolve the new conflicts that delete records and that config sync would resolve.
func (w *ConflictMonitor) read(ctx context.Context, targets []string, local Groups) map[string]configState {
	m := w.manager
	ctx, cancel := context.WithTimeout(ctx, m.cfg.RequestTimeout)
	defer cancel()
	readAt := time.Now()
	groups := Groups{}
	for _, target := range targets {
		groups[target] = local[target]
	}

	sources := m.describeSources(ctx, groups)
	configs, errs := m.describeTargets(ctx, targets)
	meta, err := m.deps.Target.Metadata(ctx, targets...)
	states := make(map[string]configState, len(targets))
	view := m.newSyncView(ctx)
	toRaise := map[string]topicPair{}
	for _, target := range targets {
		state := configState{readAt: readAt, err: cmp.Or(err, sources[target].err, errs[target])}
		switch {
		case err == nil && len(meta.Topics[target].Partitions) == 0:
			// The topic is missing; its partitions report the details.
			state.err = fmt.Errorf("target topic %s: %w", target, ErrUnknown)
		case state.err == nil:
			have := topicconfig.Target{Partitions: int32(len(meta.Topics[target].Partitions)), Configs: configs[target]}
			state.conflicts, state.syncing = view.conflicts(target, meta.Topics[target].ID, sources[target], have)
			state.command = m.raiseCommand(target, sources[target], have)
			if slices.ContainsFunc(state.deletingUntilSync(), func(c topicconfig.Conflict) bool { return w.isNew(target, c) }) {
				toRaise[target] = topicPair{sources[target], have, meta.Topics[target].ID}
			}
		}
		states[target] = state
	}

	// A request to a source that hangs can outlast a failover. The applications then own the configs of the target topic.
	if len(toRaise) > 0 {
		stillLocal := w.assigned().Groups
		maps.DeleteFunc(toRaise, func(target string, _ topicPair) bool { return stillLocal[target] == nil })
	}
	for target, raised := range m.raiseSynced(ctx, view, meta, toRaise) {
		have := toRaise[target].target
		have.Configs = topicconfig.With(have.Configs, raised.applied)
		state := states[target]
		state.conflicts, state.syncing = view.conflicts(target, meta.Topics[target].ID, sources[target], have)
		states[target] = state
	}
	return states
}

// raiseCommand returns configState.command. Its values are those for a shared topic, which keep every present record.
func (m *Manager) raiseCommand(name string, sources sourceSet, have topicconfig.Target) string {
	conflicts := topicconfig.Deleting(sources.policy.SharedConflicts(sources.topics, have))
	if len(conflicts) == 0 {
		return ""
	}
	return topicconfig.AlterCommand(m.cfg.TargetBootstrap, name, topicconfig.Resolving(conflicts))
}

// conflicts returns configState.conflicts and configState.syncing for one target topic.
func (v syncView) conflicts(
	name string, id route.TopicID, sources sourceSet, have topicconfig.Target,
) (conflicts []topicconfig.Conflict, syncing []string) {
	policy := sources.policy
	conflicts = policy.Conflicts(sources.topics, have)
	if len(conflicts) == 0 {
		return nil, nil
	}
	if writer, _ := v.otherWriter(name, sources); writer != "" { // after an error, the next comparison tries again
		return policy.SharedConflicts(sources.topics, have), nil
	}

	changes := policy.Changes(sources.topics, have)
	for _, c := range conflicts {
		if changes[c.Key] != "" && v.synced(name, id) {
			syncing = append(syncing, c.Key)
		}
	}
	return conflicts, syncing
}

func conflictEvent(source, message, reason string) events.Event {
	return events.Event{
		Type:     events.ConfigConflict,
		Severity: events.Warning,
		Topic:    source,
		Message:  message,
		Reason:   reason,
	}
}

// maxStoredEvents limits how many events about configs are stored at once. The store keeps only offsets.MaxEvents
// events, and a wrong broker default that affects thousands of topics must not evict the error events.
const maxStoredEvents = 100

// storeEvents emits events and stores them, because the controller lists stored events only.
func (m *Manager) storeEvents(ctx context.Context, reports []events.Event) {
	for i, e := range reports {
		if i < maxStoredEvents {
			m.deps.Events.EmitStored(e)
		} else {
			m.deps.Events.Emit(e)
		}
	}
	if len(reports) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, m.cfg.RequestTimeout)
	defer cancel()
	// Flush now, because an idle topic has no checkpoint commit that would store the events.
	if err := m.deps.Events.Flush(ctx); err != nil {
		m.deps.Log.Warn("failed to store events; retrying with the next commit", "error", err)
	}
}
