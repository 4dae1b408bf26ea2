package cutover

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/check"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/status"
)

// rebuildPoll is the interval of rebuildWatcher.update, which does no I/O unless a topic is being rebuilt.
const rebuildPoll = 500 * time.Millisecond

// rebuildWatcher follows the rebuilt topics of a direction after their plans have ended.
type rebuildWatcher struct {
	own      direction
	observer *observe.Observer
	records  *topicstate.Store
}

// update ends the rebuilds that are complete or obsolete.
func (w rebuildWatcher) update(ctx context.Context) error {
	before := w.own.snapshot()
	names := slices.DeleteFunc(slices.Collect(maps.Keys(before.Rebuilds)), func(name string) bool {
		interrupted := before.StoppedByRebuild(name) && before.excluded(name) // only a command changes that
		return interrupted || before.plans.Busy(name)
	})
	if len(names) == 0 {
		return nil
	}
	mirrored, err := w.observer.Topics(ctx)
	if err != nil {
		return err
	}
	workers, err := w.observer.Workers(ctx)
	if err != nil {
		return err
	}

	changed := map[string]*topicstate.Rebuild{}
	for _, name := range names {
		_, isMirrored := mirrored[name]
		switch rebuild := before.Rebuilds[name]; {
		case !isMirrored, before.Promoted[name] != nil, check.CopiedAgain(name, rebuild, workers):
			changed[name] = nil
		case !rebuild.Stopped:
		case !before.excluded(name): // an operator has added the topic again
			changed[name] = &topicstate.Rebuild{Target: rebuild.Target, Ends: rebuild.Ends}
		}
	}
	return w.records.Update(ctx, func(now *topicstate.Table) (topicstate.Change, error) {
		maps.DeleteFunc(changed, func(name string, _ *topicstate.Rebuild) bool {
			return now.Rebuilds[name] != before.Rebuilds[name] || w.own.snapshot().plans.Busy(name)
		})
		return topicstate.Change{Rebuilds: changed}, nil
	})
}

// abandon implements Manager.AbandonRebuild.
func (w rebuildWatcher) abandon(ctx context.Context, name string) (bool, error) {
	interrupted := false
	err := w.records.Update(ctx, func(now *topicstate.Table) (topicstate.Change, error) {
		interrupted = now.StoppedByRebuild(name) && !w.own.snapshot().plans.Busy(name)
		if !interrupted {
			return topicstate.Change{}, nil
		}
		return topicstate.Change{Rebuilds: map[string]*topicstate.Rebuild{name: nil}}, nil
	})
	if err != nil || !interrupted {
		return false, err
	}

	_, _ = w.observer.Topics(ctx) // after an error, the topic counts as mirrored until the next listing
	return true, nil
}

// rebuildConditions returns a condition for each topic that is being rebuilt. assigned must be sorted.
func rebuildConditions(both directions, assigned []string) (all []status.Condition) {
	own := both.own
	for _, record := range both.failingBack() {
		if record.Rebuilding() && own.excluded(record.Target) { // a repeated failback has stopped the topic here
			all = append(all, status.RebuildIncomplete.Of(status.ScopeTopic, record.Target, ""))
		}
	}
	for _, name := range handedOverAfterRebuild(both) {
		_, started := slices.BinarySearch(assigned, name)
		if !started && own.Rebuilds[name] == nil && own.Promoted[name] == nil {
			all = append(all, status.RebuildIncomplete.Of(status.ScopeTopic, name, ""))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(own.Rebuilds)) {
		if own.StoppedByRebuild(name) && !own.plans.Busy(name) {
			all = append(all, status.RebuildInterrupted.Of(status.ScopeTopic, name, ""))
		} else if own.RebuildOf(name) != nil {
			all = append(all, status.RebuildIncomplete.Of(status.ScopeTopic, name, ""))
		}
	}
	return all
}

// handedOverAfterRebuild returns the rebuilt topics that a running failback has given to this direction. Until this
// direction has resumed them, only the plan shows the rebuild.
func handedOverAfterRebuild(both directions) (topics []string) {
	if both.opposite == nil {
		return nil
	}
	for _, running := range both.opposite.plans.Running() {
		for name := range topicsForRebuilder(&running.Data) {
			record := both.opposite.Promoted[name]
			if record != nil && record.Failback == running.ID && running.Active(name) {
				topics = append(topics, record.Target)
			}
		}
	}
	slices.Sort(topics)
	return topics
}
