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

// excludeRemedy is the last resort for a lost promotion. Both directions of a route share their exclude patterns.
const excludeRemedy = "add the topic to route.topics.exclude, " +
	"or if it was failed back, add the clusters of that direction to runtime_routes.allow"

// lineageTimeout limits how long an unavailable group coordinator delays a term or a discovery.
const lineageTimeout = 2 * time.Second

// promotedLookup is Deps.Promoted. It may be nil.
type promotedLookup func(ctx context.Context, topics []string) (map[string]bool, error)

// among returns those of the topics that are promoted.
func (l promotedLookup) among(ctx context.Context, topics []string) (map[string]bool, error) {
	if l == nil || len(topics) == 0 {
		return map[string]bool{}, nil
	}
	return l(ctx, topics)
}

// PromotionGuard stops promoted topics, and keeps them stopped until a cutover resumes them.
//
// A promoted topic is removed from the assignment and excluded from discovery, like a topic that an operator has
// removed. Deps.Promoted keeps an operator, a restored backup or a lost exclusion from adding the topic again.
type PromotionGuard struct {
	routeName   string
	events      *events.Log
	cluster     coordination.Cluster
	config      *atomic.Pointer[Discovery]
	writer      *writer
	assigner    *assigner
	owners      *topicOwners
	restore     *restoreGate
	promoted    promotedLookup
	readLineage func(ctx context.Context) ([]string, error) // see Deps.LineagePromoted

	// mu keeps checkLineage from acting on a lineage record that a failback has removed in the meantime.
	mu sync.Mutex
	// unrecorded holds the promoted topics that the store lacks. It is nil until the lineage records have been read.
	unrecorded atomic.Pointer[map[string]bool]
}

// StopTopics excludes topics from discovery and removes them from the assignment. It is idempotent.
func (g *PromotionGuard) StopTopics(ctx context.Context, topics []string) error {
	return g.assigner.stop(ctx, true, topics)
}

// ResumeTopics undoes StopTopics, and resumes paused topics. The argument holds the partition counts. A topic with
// the count 0 is left to discovery. ResumeTopics is idempotent.
func (g *PromotionGuard) ResumeTopics(ctx context.Context, counts map[string]int32) error {
	g.mu.Lock()
	defer g.mu.Unlock()

	if err := g.owners.claimReturned(ctx, counts); err != nil {
		return err
	}
	g.restore.open() // a direction that a failback creates has no backup to wait for

	return g.writer.change(ctx, func(state *coordination.State) error { return g.resumeLocked(ctx, state, counts) })
}

// resumeLocked is the part of ResumeTopics that needs the write lock.
func (g *PromotionGuard) resumeLocked(ctx context.Context, state *coordination.State, counts map[string]int32) error {
	names := slices.Sorted(maps.Keys(counts))
	if err := g.cluster.Exclude(ctx, false, names...); err != nil {
		return err
	}

	var topics []coordination.Topic
	for _, name := range names {
		if !state.Settings[name].IsZero() {
			if err := g.cluster.Configure(ctx, name, resumeAll); err != nil {
				return err
			}
		}
		origin := coordination.OriginManual
		if g.config.Load().discovers(name) {
			origin = coordination.OriginDiscovered
		}
		if _, mirrored := state.Topics[name]; !mirrored && counts[name] > 0 {
			topics = append(topics, coordination.Topic{Name: name, Partitions: counts[name], Origin: origin})
		}
	}
	if len(topics) == 0 {
		return nil
	}

	err := g.assigner.create(ctx, state, topics...)
	if errors.Is(err, route.ErrExists) {
		return fmt.Errorf("%w: %w", route.ErrConflict, err)
	}
	return err
}

func resumeAll(settings *route.TopicSettings) {
	settings.Paused = false
	for n := range settings.Partitions {
		settings.Pause(n, false)
	}
}

// OnlyInLineage returns the topics whose promotion only the lineage records show. The caller must not change the result.
func (g *PromotionGuard) OnlyInLineage() map[string]bool {
	return *cmp.Or(g.unrecorded.Load(), &map[string]bool{})
}

func (g *PromotionGuard) onlyInLineage(topic string) bool {
	unrecorded := g.unrecorded.Load()
	return unrecorded != nil && (*unrecorded)[topic]
}

// checkLineage stops and excludes the topics that are promoted according to the lineage records, but not according to the
// store. The state was then lost, truncated or restored from an older backup. The state cannot go back during a term, so
// the lineage records are not read again after they have matched the store.
func (g *PromotionGuard) checkLineage(ctx context.Context) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if known := g.unrecorded.Load(); g.readLineage == nil || known != nil && len(*known) == 0 {
		return nil
	}

	limited, cancel := context.WithTimeout(ctx, lineageTimeout)
	defer cancel()
	inLineage, err := g.readLineage(limited)
	if err != nil {
		return fmt.Errorf("read the promoted topics from the route's group __causeway.* on the target: %w", err)
	}
	recorded, err := g.promoted.among(ctx, inLineage)
	if err != nil {
		return err
	}

	inLineage = slices.DeleteFunc(inLineage, func(name string) bool { return recorded[name] })
	assigned := g.cluster.State().Topics
	if len(inLineage) > 0 {
		if err = g.StopTopics(ctx, inLineage); err != nil {
			return err
		}
	}

	unrecorded := map[string]bool{}
	for _, name := range inLineage {
		unrecorded[name] = true
		// Another deployment can have a route with the same name and other topics. Such a topic must not be added here
		// either, but it needs no repair.
		_, wasAssigned := assigned[name]
		own := wasAssigned || g.config.Load().unselected(name) == ""
		if own && !g.onlyInLineage(name) {
			g.events.Emit(events.Event{
				Type:     events.TopicDeselected,
				Severity: events.Warning,
				Topic:    name,
				Reason:   g.reasonOnlyInLineage(),
				Message:  "topic " + name + " is not mirrored",
			})
		}
	}
	g.unrecorded.Store(&unrecorded)
	return nil
}

// rejectPromoted returns *route.InvalidError for a promoted topic.
func (g *PromotionGuard) rejectPromoted(ctx context.Context, topic string) error {
	ctx, cancel := context.WithTimeout(ctx, addedTopicTimeout)
	defer cancel()
	promoted, err := g.promoted.among(ctx, []string{topic})
	switch {
	case promoted[topic]:
		return &route.InvalidError{Key: "topic", Value: topic, Reason: g.reasonPromoted()}
	case g.onlyInLineage(topic):
		return &route.InvalidError{Key: "topic", Value: topic, Reason: g.reasonOnlyInLineage()}
	case g.cluster.State().Excluded[topic]:
		return err
	}
	return nil // an unreachable store does not delay a topic that was never stopped
}

// reasonPromoted returns the reason why a promoted topic is not mirrored.
func (g *PromotionGuard) reasonPromoted() string {
	return "it was promoted, so applications now write to the target; " +
		route.CommandLine(g.routeName, "failback") + " mirrors it in the opposite direction, and " +
		route.CommandLine(g.routeName, "cutovers undo") + " resumes it"
}

// reasonOnlyInLineage returns the reason why a topic is not mirrored whose promotion only the lineage records show.
func (g *PromotionGuard) reasonOnlyInLineage() string {
	return "the route's offset metadata (group __causeway.*) on the target shows that the topic was promoted, " +
		"but the state lacks that promotion; " +
		"undo a rename of the route, restore a later backup with `causeway restore`, or run " +
		route.CommandLine(g.routeName, "failover --to CLUSTER --accept source_reachable --topics TOPIC") +
		" if the topic still has checkpoints; otherwise " + excludeRemedy
}
