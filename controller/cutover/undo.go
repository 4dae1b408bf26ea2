package cutover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/controller/cutover/boundary"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// This file has the two ways to end a promotion without a failback: undo and retire.

// checkUndo checks that the direction can resume, and sets the report. It returns nil if a cluster is unreachable.
func (t *term) checkUndo(ctx context.Context, a *attempt) (*measurement, error) {
	o, err := t.observePromoted(ctx, a)
	if err != nil || !a.checkClusters(o, "An undo compares both logs, so wait until {source} is back.") {
		return nil, err
	}
	a.delayOffline(o, &a.Plan)
	m, err := t.measure(ctx, o, forSeeding)
	if err != nil {
		return nil, err
	}
	a.setPartitions(m.promoted)
	a.checkBoundaries(m, &a.Plan)
	others := t.deps.Opposite.Others()
	others.checkUndo(&a.findings, m.topics)
	unwritten := map[route.Partition]logscan.Range{} // the target ranges that may have only markers
	for _, name := range slices.Sorted(maps.Keys(m.topics)) {
		if err := t.deps.Mirror.Permit(name, m.topics[name].Target); err != nil { // the next step would retry it without a limit
			a.addTopic(rule{
				code:    status.RouteConflict,
				effect:  fails,
				summary: "the configuration no longer allows mirroring the topics",
				remedy:  "Correct the configuration, or select the other topics with `--topics`.",
			}, name, err.Error())
		}
		if m.promoted[name] == nil || m.sourceRecreated(name) {
			a.addTopic(rule{
				code:    status.TopicRecreated,
				effect:  fails,
				summary: "topics were deleted or recreated on {source}",
				remedy:  "Run `causeway failback --rebuild --topics TOPIC` or `causeway cutovers retire --topics TOPIC` for them.",
			}, name, "")
		}
		for _, p := range m.target.Partitions(m.topics[name].Target) {
			unwritten[p] = logscan.Range{To: m.target.Of(p).End}
		}
	}
	for _, p := range m.parts {
		one := m.promoted[p.Topic]
		to := m.targetOf(p)
		if one != nil && !m.target.Recreated(to.Topic, one.TargetID) {
			c := &one.Partitions[p.Partition]
			r := unwritten[to]
			unwritten[to] = logscan.Range{From: max(r.From, c.Target, c.Ending.End), To: r.To}
			b := m.boundaries[p]
			t.checkSeed(a, p, new(b.UndoSeed(r.To)), m.source.Of(p).Start, "Group sync translates the offsets. To keep them identical, "+
				"run `causeway failback` and `causeway promote --reverse` instead.")
		}
	}
	maps.DeleteFunc(unwritten, func(_ route.Partition, r logscan.Range) bool { return r.From >= r.To })
	first, err := logscan.FirstRecords(ctx, t.deps.Target.Client, unwritten)
	for _, p := range slices.SortedFunc(maps.Keys(unwritten), route.Partition.Compare) {
		if found, read := first[p]; !read {
			return nil, fmt.Errorf("read partition %s on %s: %w", p, a.Target, cmp.Or[error](err, kerr.LeaderNotAvailable))
		} else if found.Found {
			a.addPartition(others.targetWritten(p.Topic), p, fmt.Sprintf("from offset %d", found.Offset))
		}
	}
	return m, t.checkCreatedTopics(ctx, a, m.state)
}

// checkCreatedTopics adds the topics that only the target has, if an undo ends the promotion of a whole route. Nothing would
// copy their records afterwards. The blocker can be accepted, because the target may have had such topics before the cutover.
func (t *term) checkCreatedTopics(ctx context.Context, a *attempt, s *state) error {
	if s.patterns != patternsPromoted || len(slices.DeleteFunc(s.unsettled(), a.active)) > 0 {
		return nil
	}
	found, err := t.targetTopics(ctx, s)
	if err != nil || len(found.created) == 0 {
		return err
	}
	target := t.deps.Target.Describe(ctx, targetsOf(found.created), t.cfg.ReadTimeout)
	for _, name := range slices.Sorted(maps.Keys(found.created)) {
		if !target.Empty(found.created[name].Target) {
			a.addTopic(rule{
				code:       status.TargetWritten,
				effect:     fails,
				acceptable: true,
				summary:    "topics that match the route's patterns exist only on {target}",
				remedy:     "If applications have created them since the cutover, run `causeway failback`, which copies them.",
			}, name, "")
		}
	}
	return target.Err
}

// seedOwn replaces the sealed checkpoints. The direction mirrors the topics again after the next step.
func (r *run) seedOwn(ctx context.Context, a *attempt) error {
	m, err := r.checkUndo(ctx, a)
	if err != nil || a.blocks(&a.Plan) {
		return err
	}
	var seeds []offsets.Checkpoint
	gaps := map[string][]offsets.Gap{}
	for _, p := range m.parts {
		b := m.boundaries[p]
		to := m.targetOf(p)
		one := m.promoted[p.Topic]
		if _, started := m.started(p); !started || m.target.Missing(to) || m.target.Recreated(to.Topic, one.TargetID) {
			seeds = append(seeds, boundary.FullCopySeed(p))
			continue
		}
		end := m.target.Of(to).End
		seeds = append(seeds, b.UndoSeed(end))
		gaps[p.Topic] = append(gaps[p.Topic], offsets.Gap{ // the copies of the records that the source has lost
			Kind:      offsets.GapStranded,
			OnTarget:  true,
			TopicID:   m.target.Topics[to.Topic].ID,
			Partition: to.Partition,
			From:      b.Checkpoint.TargetOffset,
			To:        min(end, one.Partitions[p.Partition].Ending.End),
			Inexact:   b.Inexact,
		})
	}
	if err = r.addGaps(ctx, gaps); err != nil {
		return err
	}
	return r.seed(ctx, seeds)
}

// resume ends the promotions of an undo. The stranded tails are then mirrored, so they are no longer gaps.
func (r *run) resume(ctx context.Context, a *attempt) error {
	counts := map[string]int32{}
	starts := map[route.Partition]route.Offset{}
	for i := range a.Partitions {
		if p := &a.Partitions[i]; a.active(p.Topic) && a.Progress[p.Topic].Step == a.position {
			if err := r.deps.Mirror.Permit(p.Topic, p.TargetTopic); err != nil {
				return err
			}
			counts[p.Topic], starts[p.source()] = max(counts[p.Topic], p.Partition+1), p.SourceOffset
		}
	}
	if err := r.reclaim(ctx, a, r.term, counts); err != nil {
		return err
	}
	if err := r.endPromotions(ctx, counts); err != nil {
		return err
	}
	err := r.changeGaps(ctx, a.names(), func(topic string, known []offsets.Gap) []offsets.Gap {
		return slices.DeleteFunc(known, func(g offsets.Gap) bool {
			return g.Kind == offsets.GapStranded && !g.OnTarget && (g.To < 0 || g.To > starts[route.Partition{Topic: topic, Partition: g.Partition}])
		})
	})
	if err = errors.Join(err, r.resumeDiscovery(ctx, nil), r.moveWithoutGateways(ctx, a)); err == nil {
		r.refreshVerdict(ctx)
	}
	return err
}

// checkRetire lists what the source has or may have, and sets the report.
func (t *term) checkRetire(ctx context.Context, a *attempt) error {
	o, err := t.observePromoted(ctx, a)
	if err != nil {
		return err
	}
	m, err := t.measure(ctx, o, forGrowth)
	if err != nil {
		return err
	}
	a.setPartitions(m.promoted)
	a.checkGaps(o, warns)
	for _, p := range partitionsOf(m.promoted) {
		if p.Missing < 0 {
			a.addPartition(rule{code: status.StrandedUnknown}, p.source(), "")
		}
	}
	others := slices.DeleteFunc(o.state.unsettled(), a.active)
	a.WholeRoute = len(others) == 0 && t.mirrorsNothing(o.state) && !slices.ContainsFunc(slices.Collect(maps.Values(o.state.promoted)), t.handedOver)
	return nil
}

// retire accepts the gaps that the check has reported, and ends the watch of the topics.
func (r *run) retire(ctx context.Context, a *attempt) error {
	s := r.state.Load()
	rows := map[string]row{}
	tails := map[string][]offsets.Gap{}
	for name := range a.topics() {
		if s.promoted[name] == nil {
			return refusal(rule{code: status.NotPromoted}, name)
		}
		one := s.promoted[name].clone()
		one.Retired, rows[keyPromoted+name], tails[name] = cmp.Or(one.Retired, time.Now().UTC()), row{Promoted: one}, one.abandonedTails()
	}
	err := errors.Join(r.addGaps(ctx, tails), r.acceptGaps(ctx, a.names(), func(*offsets.Gap) bool { return true }), r.promotePatterns(ctx, &a.Plan))
	if err != nil {
		return err
	}
	if err = r.put(ctx, rows); err != nil {
		return err
	}
	for i, name := range a.names() {
		emitForTopic(r.deps.Events, i, events.Event{
			Type:     events.TopicRetired,
			Severity: events.Info,
			Topic:    name,
			Message:  fmt.Sprintf("the move of topic %s to %s is final; the topic is no longer checked on %s", name, a.Target, a.Source),
		})
	}
	return nil
}
