package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
)

// A promoted topic is removed from the assignment and excluded from discovery, like a topic that an operator has
// removed. Deps.Promoted keeps an operator, a restored backup or a lost exclusion from adding the topic again.

// ReasonPromoted is the reason why a promoted topic is not mirrored.
const ReasonPromoted = "it was promoted, so applications now write to the target; " +
	"`causeway failback` mirrors it in the opposite direction, and `causeway cutovers undo` resumes it"

// reasonOnlyInLineage is the reason why a topic is not mirrored whose promotion only the lineage records show.
const reasonOnlyInLineage = "the route's lineage record on the target shows that it was promoted, but the state lacks that promotion; " +
	"undo a rename of the route, restore a later backup with `causeway restore`, or run `causeway failover --accept source_reachable --topics TOPIC` " +
	"if the topic still has checkpoints; otherwise " + ExcludeRemedy

// ExcludeRemedy is the last resort for a lost promotion. Both directions of a route share their exclude patterns.
const ExcludeRemedy = "add the topic to route.topics.exclude, or if it was failed back, add the clusters of that direction to runtime_routes.allow"

// lineageTimeout limits how long an unavailable group coordinator delays a term or a discovery.
const lineageTimeout = 2 * time.Second

// lineageState is the result of checkLineage.
type lineageState struct {
	// mu keeps checkLineage from acting on a lineage record that a failback has removed in the meantime.
	mu sync.Mutex
	// unrecorded holds the promoted topics that the store lacks. It is nil until the lineage records have been read.
	unrecorded atomic.Pointer[map[string]bool]
}

func (m *lineageState) onlyInLineage(topic string) bool {
	unrecorded := m.unrecorded.Load()
	return unrecorded != nil && (*unrecorded)[topic]
}

// OnlyInLineage returns the topics whose promotion only the lineage records show. The caller must not change the result.
func (t *Term) OnlyInLineage() map[string]bool {
	return *cmp.Or(t.lineage.unrecorded.Load(), &map[string]bool{})
}

// checkLineage stops and excludes the topics that are promoted according to the lineage records, but not according to the
// store. The state was then lost, truncated or restored from an older backup. The state cannot go back during a term, so
// the lineage records are not read again after they have matched the store.
func (t *Term) checkLineage(ctx context.Context) error {
	t.lineage.mu.Lock()
	defer t.lineage.mu.Unlock()
	if known := t.lineage.unrecorded.Load(); t.deps.LineagePromoted == nil || known != nil && len(*known) == 0 {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, lineageTimeout)
	defer cancel()
	inLineage, err := t.deps.LineagePromoted(limited)
	if err != nil {
		return fmt.Errorf("read the promoted topics from the lineage records on the target: %w", err)
	}
	recorded, err := t.promoted(ctx, inLineage)
	if err != nil {
		return err
	}
	inLineage = slices.DeleteFunc(inLineage, func(name string) bool { return recorded[name] })
	if len(inLineage) > 0 {
		if err = t.StopTopics(ctx, inLineage); err != nil {
			return err
		}
	}
	unrecorded := map[string]bool{}
	for _, name := range inLineage {
		unrecorded[name] = true
		if !t.lineage.onlyInLineage(name) {
			t.deps.Events.Emit(events.Event{
				Type:     events.TopicDeselected,
				Severity: events.Warning,
				Topic:    name,
				Reason:   reasonOnlyInLineage,
				Message:  "topic " + name + " is not mirrored",
			})
		}
	}
	t.lineage.unrecorded.Store(&unrecorded)
	return nil
}

// promoted returns those of the topics that are promoted.
func (t *Term) promoted(ctx context.Context, topics []string) (map[string]bool, error) {
	if t.deps.Promoted == nil || len(topics) == 0 {
		return map[string]bool{}, nil
	}
	return t.deps.Promoted(ctx, topics)
}

// cutoverState returns the result of Deps.Discovers. A route with assigned topics is never idle.
func (t *Term) cutoverState(ctx context.Context) (discovers, idle bool, err error) {
	if t.deps.Discovers == nil {
		return true, false, nil
	}
	discovers, idle, err = t.deps.Discovers(ctx)
	return discovers, idle && len(t.cluster.State().Topics) == 0, err
}

// Unmirrored returns the topics that the latest discovery would have added without a cutover of the whole route.
func (t *Term) Unmirrored() []string { return t.discovery.report.Load().unmirrored }

// rejectPromoted returns *route.InvalidError for a promoted topic.
func (t *Term) rejectPromoted(ctx context.Context, topic string) error {
	ctx, cancel := context.WithTimeout(ctx, addedTopicTimeout)
	defer cancel()
	promoted, err := t.promoted(ctx, []string{topic})
	switch {
	case promoted[topic]:
		return &route.InvalidError{Key: "topic", Value: topic, Reason: ReasonPromoted}
	case t.lineage.onlyInLineage(topic):
		return &route.InvalidError{Key: "topic", Value: topic, Reason: reasonOnlyInLineage}
	case t.cluster.State().Excluded[topic]:
		return err
	}
	return nil // an unreachable store does not delay a topic that was never stopped
}

// withoutPromoted removes the promoted topics from the discovered ones, and records all promoted topics in the report. A
// cutover of the whole route covers all discovered topics.
func (t *Term) withoutPromoted(ctx context.Context, found []coordination.Topic, report *discoveryReport) ([]coordination.Topic, error) {
	names := slices.Collect(maps.Keys(t.cluster.State().Excluded))
	for _, topic := range found {
		names = append(names, topic.Name)
	}
	promoted, err := t.promoted(ctx, names)
	if err != nil {
		report.promoted = t.discovery.report.Load().promoted
		if len(found) == 0 {
			return nil, nil
		}
		return nil, err
	}
	report.promoted = promoted
	for _, name := range names {
		if report.excluded[name] != "" && t.lineage.onlyInLineage(name) {
			report.excluded[name] = reasonOnlyInLineage
		}
	}
	for name := range promoted {
		delete(report.excluded, name)
	}
	found = slices.DeleteFunc(found, func(topic coordination.Topic) bool { return promoted[topic.Name] })
	discovers, _, err := t.cutoverState(ctx)
	if err != nil || discovers {
		return found, err
	}
	report.ended = true
	for _, topic := range found {
		report.unmirrored = append(report.unmirrored, topic.Name)
	}
	return nil, nil
}

// StopTopics excludes topics from discovery and removes them from the assignment. It is idempotent.
func (t *Term) StopTopics(ctx context.Context, topics []string) error {
	return t.stopTopics(ctx, true, topics)
}

func (t *Term) stopTopics(ctx context.Context, promoted bool, topics []string) error {
	return t.change(ctx, func(s *coordination.State) error {
		if err := t.cluster.Exclude(ctx, true, topics...); err != nil {
			return fmt.Errorf("exclude the topics from discovery: %w", err)
		}
		assigned := slices.DeleteFunc(slices.Clone(topics), func(name string) bool { return isNotFound(s.CheckTopic(name)) })
		if len(assigned) == 0 {
			return nil
		}
		return t.drop(ctx, promoted, assigned...)
	})
}

func resumeAll(settings *route.TopicSettings) {
	settings.Paused = false
	for n := range settings.Partitions {
		settings.Pause(n, false)
	}
}

// ResumeTopics undoes StopTopics, and resumes paused topics. The argument holds the partition counts. A topic with
// the count 0 is left to discovery. ResumeTopics is idempotent.
func (t *Term) ResumeTopics(ctx context.Context, counts map[string]int32) error {
	t.lineage.mu.Lock()
	defer t.lineage.mu.Unlock()
	if err := t.claimReturned(ctx, counts); err != nil {
		return err
	}
	t.discovery.restored.Store(true) // a direction that a failback creates has no backup to wait for
	return t.change(ctx, func(s *coordination.State) error {
		err := t.cluster.Exclude(ctx, false, slices.Sorted(maps.Keys(counts))...)
		var topics []coordination.Topic
		for _, name := range slices.Sorted(maps.Keys(counts)) {
			if err == nil && !s.Settings[name].IsZero() {
				err = t.cluster.Configure(ctx, name, resumeAll)
			}
			origin := coordination.OriginManual
			if t.discovers() && t.discovery.config.Load().unselected(name) == "" {
				origin = coordination.OriginDiscovered
			}
			if _, mirrored := s.Topics[name]; !mirrored && counts[name] > 0 {
				topics = append(topics, coordination.Topic{Name: name, Partitions: counts[name], Origin: origin})
			}
		}
		if err != nil || len(topics) == 0 {
			return err
		}
		if err = t.create(ctx, s, topics...); errors.Is(err, route.ErrExists) {
			return fmt.Errorf("%w: %w", route.ErrConflict, err)
		}
		return err
	})
}

// WouldMirror reports whether the route would mirror a topic that the source lists.
func (t *Term) WouldMirror(topic string) bool {
	return t.discovers() && t.discovery.config.Load().unselected(topic) == "" && !t.cluster.State().Excluded[topic]
}

// Permit returns an error if the configuration does not allow copying a source topic to a target topic.
func (c *Controller) Permit(topic, target string) error {
	return c.discovery.Load().permit(topic, target)
}

func (d *Discovery) permit(topic, target string) error {
	if d.Permit == nil {
		return nil
	}
	return d.Permit(topic, target)
}

// Selects reports whether the patterns of the route select a topic.
func (c *Controller) Selects(topic string) bool { return c.discovery.Load().unselected(topic) == "" }
