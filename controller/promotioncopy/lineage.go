package promotioncopy

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/mirrored"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// RenewInterval is how often the leader must call Lineage.Renew. The records are committed offsets, which expire.
const RenewInterval = 10 * time.Minute

// Deps are the dependencies of a Lineage.
type Deps struct {
	Route          route.Route
	Source, Target *clients.Set
	Store          offsets.RouteStore
	Topics         *mirrored.Topics
	// Stored returns the promotions in the route's state. It does no I/O.
	Stored func() []cutover.Promotion
	// Selects reports whether the patterns of the route select a topic.
	Selects func(topic string) bool
	// Include returns route.topics.include.
	Include func() []string
}

// Lineage reads and writes the promotions in the lineage records of one direction. It is safe for concurrent use.
type Lineage struct {
	deps Deps
	mu   sync.Mutex // held from reading the records until their changes are committed
}

// NewLineage returns a Lineage. It does no I/O.
func NewLineage(deps Deps) *Lineage { return &Lineage{deps: deps} }

// Renew is like Record, but succeeds if the principal may not use the lineage records.
func (l *Lineage) Renew(ctx context.Context) error { return ignoreDenial(l.Record(ctx)) }

// Record adds all promotions in the route's state to the lineage records.
func (l *Lineage) Record(ctx context.Context) error {
	if len(l.deps.Stored()) == 0 {
		return nil
	}
	source := l.sourceID(ctx)
	return l.change(ctx, func(stored map[string]string) map[string]string {
		all := l.deps.Stored() // again under the lock, because a failback may have ended a promotion
		changed := map[string]string{}
		for i := range all {
			target := all[i].TargetTopic
			own := lineage.Promotion{Cluster: source, Topic: all[i].Topic, Plan: all[i].Plan, Generation: all[i].Generation}
			others := slices.DeleteFunc(lineage.Promoted(stored[target]), func(p lineage.Promotion) bool {
				return p.Topic == own.Topic && p.From(source)
			})
			if all[i].FailedBack { // a worker's delayed commit can have undone DeleteHops
				stored[target] = ""
			}
			stored[target] = lineage.WithPromoted(stored[target], append(others, own))
			changed[target] = stored[target]
		}
		return changed
	})
}

// End records that a failback has ended the promotion of topics. The entries stay, so that a restore can recognize an
// ended promotion.
func (l *Lineage) End(ctx context.Context, topics map[string]int32) error {
	targets := make(map[string]string, len(topics))
	for name := range topics {
		targets[name] = l.deps.Topics.TargetName(name)
	}
	if err := l.withdraw(ctx, targets); err != nil {
		return err
	}

	source := l.sourceID(ctx)
	return ignoreDenial(l.change(ctx, func(stored map[string]string) map[string]string {
		changed := map[string]string{}
		for target, text := range stored {
			all := lineage.Promoted(text)
			for i, p := range all {
				if _, resumed := topics[p.Topic]; resumed && p.From(source) {
					all[i].Ended = true
					changed[target] = lineage.WithPromoted(text, all)
				}
			}
		}
		return changed
	}))
}

// DeleteHops deletes everything but the promotions from the lineage records of topics. targets maps source topics to
// target topics.
func (l *Lineage) DeleteHops(ctx context.Context, targets map[string]string) error {
	// Only a recorded promotion keeps a worker from adding its entry again, and a cutover continues if Record fails.
	if err := ignoreDenial(l.Record(ctx)); err != nil {
		return fmt.Errorf("add the promotions to the route's group __causeway.* on the target: %w", err)
	}

	err := ignoreDenial(l.change(ctx, func(stored map[string]string) map[string]string {
		changed := map[string]string{}
		for _, target := range targets {
			if stored[target] != "" {
				changed[target] = lineage.WithPromoted("", lineage.Promoted(stored[target]))
			}
		}
		return changed
	}))
	if err != nil {
		return fmt.Errorf("delete the route's offset metadata (group __causeway.*) on the target: %w", err)
	}
	return l.withdraw(ctx, targets)
}

// withdraw removes topics from the lineage records that were written before a handover or a rename.
func (l *Lineage) withdraw(ctx context.Context, targets map[string]string) error {
	return ignoreDenial(lineage.Withdraw(ctx, l.deps.Target.Groups, l.deps.Route.String(), l.sourceID(ctx), targets))
}

// ReleaseSource removes the ID of a replaced source cluster from the promotions. They then match the old and the new
// source, so an interrupted rebind loses none. The next renewal adds the current ID.
func (l *Lineage) ReleaseSource(ctx context.Context, oldSource string) error {
	return ignoreDenial(l.change(ctx, func(stored map[string]string) map[string]string {
		changed := map[string]string{}
		for target, text := range stored {
			all := lineage.Promoted(text)
			for i := range all {
				if all[i].Cluster == oldSource {
					all[i].Cluster = ""
					changed[target] = lineage.WithPromoted(text, all)
				}
			}
		}
		return changed
	}))
}

// All returns the promotions in the route's lineage records by source topic, including those that have ended.
func (l *Lineage) All(ctx context.Context) (map[string]lineage.Promotion, error) {
	promotions, err := l.read(ctx, l.group())
	return promotions, ignoreDenial(err)
}

// Promoted returns the source topics whose promotion has not ended according to the route's lineage records.
func (l *Lineage) Promoted(ctx context.Context) (topics []string, err error) {
	promotions, err := l.read(ctx, l.group())
	for name, p := range promotions {
		if !p.Ended {
			topics = append(topics, name)
		}
	}
	return topics, ignoreDenial(err)
}

// SelectedPromoted returns the route's source topics that are promoted according to its lineage records, or to those of
// all routes. The latest promotion of a topic decides, because a route that was removed cannot end its own.
func (l *Lineage) SelectedPromoted(ctx context.Context, allRoutes bool) (topics []string, err error) {
	stopped, err := l.deps.Topics.LostPromotions(ctx) // it includes the topics that an operator has added
	names := []string{l.group()}
	latest := map[string]lineage.Promotion{}
	if err == nil && allRoutes {
		names, err = l.deps.Target.Groups.Groups(ctx, lineage.GroupPrefix)
	}

	for _, group := range slices.DeleteFunc(names, func(name string) bool { return !lineage.HoldsRecords(name) }) {
		promotions, err := l.read(ctx, group)
		if ignoreDenial(err) != nil {
			return nil, err
		}
		for name, p := range promotions {
			if p.Generation >= latest[name].Generation {
				latest[name] = p
			}
		}
	}

	for name, p := range latest {
		if !p.Ended && (l.deps.Selects(name) || stopped[name].Partitions > 0) {
			topics = append(topics, name)
		}
	}
	return topics, ignoreDenial(err)
}

// Copied returns the source topics that the route has copied according to its lineage records, each with true if it is
// promoted. The result is nil if the principal may not read the records.
//
// Another deployment can have a route with the same name and other topics. A topic therefore counts only if this route
// selects it, or if the record was written with this route's patterns.
func (l *Lineage) Copied(ctx context.Context) (map[string]bool, error) {
	stored, err := l.deps.Target.Groups.GroupMetadata(ctx, l.group())
	if err != nil {
		return nil, ignoreDenial(err)
	}
	source := l.sourceID(ctx)
	include := l.deps.Include()

	topics := map[string]bool{}
	for target, text := range stored {
		record, _ := lineage.Parse(text) // an invalid lineage record is empty
		copiesHere := func(topic string) bool {
			name := l.deps.Topics.TargetName(topic)
			return name == "" || name == target
		}

		for _, hop := range lineage.Fresh(record.Hops) {
			samePatterns := hop.Selection != nil && slices.Equal(hop.Selection.Include, include)
			sameSource := source == "" || hop.Cluster == source
			if sameSource && copiesHere(hop.Topic) && (samePatterns || l.deps.Selects(hop.Topic)) {
				topics[hop.Topic] = false
			}
		}
		for _, p := range record.Promoted {
			_, copied := topics[p.Topic]
			if !p.Ended && p.From(source) && copiesHere(p.Topic) && (copied || l.deps.Selects(p.Topic)) {
				topics[p.Topic] = true
			}
		}
	}
	return topics, nil
}

// Targets returns the target topics that have a lineage record of any route, of this deployment or of another one. It
// omits the records that the principal may not read.
func (l *Lineage) Targets(ctx context.Context) (map[string]bool, error) {
	targets := map[string]bool{}
	names, err := l.deps.Target.Groups.Groups(ctx, lineage.GroupPrefix)
	if ignoreDenial(err) != nil {
		return nil, err
	}
	for _, group := range slices.DeleteFunc(names, func(name string) bool { return !lineage.HoldsRecords(name) }) {
		stored, err := l.deps.Target.Groups.GroupMetadata(ctx, group)
		if ignoreDenial(err) != nil {
			return nil, err
		}
		for target := range stored {
			targets[target] = true
		}
	}
	return targets, nil
}

// read returns those promotions in the lineage records of a group that concern the route's source and target topics, by
// source topic.
func (l *Lineage) read(ctx context.Context, group string) (map[string]lineage.Promotion, error) {
	stored, err := l.deps.Target.Groups.GroupMetadata(ctx, group)
	own := map[string]lineage.Promotion{}
	source := sync.OnceValue(func() string { return l.sourceID(ctx) })

	for target, text := range stored {
		for _, p := range lineage.Promoted(text) {
			mapped := l.deps.Topics.TargetName(p.Topic)
			sameTarget := mapped == "" || mapped == target
			preferred := own[p.Topic].Topic == "" || !p.Ended
			if sameTarget && p.From(source()) && preferred {
				own[p.Topic] = p
			}
		}
	}
	return own, err
}

// change reads the route's lineage records by target topic, and commits the records that edit returns.
func (l *Lineage) change(ctx context.Context, edit func(stored map[string]string) map[string]string) error {
	l.mu.Lock()
	defer l.mu.Unlock()

	stored, err := l.deps.Target.Groups.GroupMetadata(ctx, l.group())
	if err != nil {
		return err
	}

	commits := groups.Offsets{}
	for topic, text := range edit(stored) {
		commits[route.Partition{Topic: topic}] = groups.Committed{Metadata: text}
	}
	if len(commits) == 0 {
		return nil
	}
	return l.deps.Target.Groups.CommitGroup(ctx, l.group(), commits, true)
}

func (l *Lineage) group() string { return lineage.Group(l.deps.Route.String()) }

// sourceID returns the ID of the source cluster, or "" if the route has not stored it and the source is unreachable.
func (l *Lineage) sourceID(ctx context.Context) string {
	if stored, err := l.deps.Store.Route(ctx); err == nil && stored.SourceCluster != "" {
		return stored.SourceCluster
	}

	ctx, cancel := context.WithTimeout(ctx, coordination.ProbeTimeout)
	defer cancel()
	id, _ := l.deps.Source.Control.ClusterID(ctx)
	return id
}

// ignoreDenial returns nil if the principal may not use the lineage records. It has then not written any.
func ignoreDenial(err error) error {
	if err != nil && errclass.Of(err) == errclass.Authorization {
		return nil
	}
	return err
}
