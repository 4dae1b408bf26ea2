package cutover

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// deletions stores the records of the topics that the active cluster has deleted, and prepares their successors. The copy of such
// a topic stays, and its record keeps the opposite direction from discovering that copy. It is safe for concurrent use.
type deletions struct {
	route      route.Route
	events     *events.Log
	observer   *observe.Observer
	gaps       *gaps.Table
	pair       *directionPair
	targetName func(topic string) string

	inUse atomic.Pointer[[]string] // the latest result of findUsedCopies
}

// record implements Manager.Delete.
func (d *deletions) record(ctx context.Context, manual map[string]bool) (deleted []string, err error) {
	workers, err := d.observer.Workers(ctx)
	if err != nil {
		return nil, err
	}
	both := d.pair.directions()
	topics := map[string]observe.Topic{}
	for name := range manual {
		partitions := workers.Of(name)
		switch {
		case both.own.Records[name].Is(topicstate.Source, topicstate.Deleted): // an earlier leader has stored the record
			deleted = append(deleted, name)
		case len(partitions) == 0, both.own.plans.Busy(name), both.own.Promoted[name] != nil:
		case !slices.ContainsFunc(partitions, holdsRecords):
			topics[name] = observe.Topic{Target: cmp.Or(partitions[0].TargetTopic, d.targetName(name))}
		}
	}
	if len(topics) == 0 {
		return deleted, nil
	}

	copies := d.observer.Target(ctx, observe.TargetsOf(topics)...)
	if copies.Err != nil {
		return deleted, nil //nolint:nilerr // the status reports the outage, and the next discovery repeats the call
	}
	next, err := both.after(topicstate.Delete, topics)
	if err != nil {
		return nil, err
	}
	uncopied := map[string][]offsets.Gap{}
	last := d.route.Direction == route.Reverse && !both.own.keepsATopic(next)
	for name, transition := range next {
		transition.Deletion = &topicstate.Deletion{Manual: manual[name], Last: last, Copy: contentOf(copies, transition.Target)}
		next[name] = transition
		uncopied[name] = uncopiedEnds(workers.Of(name))
	}

	// The gaps are stored first, because the workers forget these offsets when the topics leave the assignment.
	if err = d.gaps.Add(ctx, maps.Clone(uncopied)); err != nil {
		return nil, err
	}
	if err = d.store(ctx, next); err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(next)) {
		d.announce(name, workers.Of(name))
		deleted = append(deleted, name)
	}
	return deleted, nil
}

// keepsATopic reports whether the reverse direction still mirrors a topic after some deletions. All its topics have a record.
func (s *snapshot) keepsATopic(deleted map[string]topicstate.Transition) bool {
	for name, record := range s.Records {
		_, leaving := deleted[name]
		if !leaving && record.Is(topicstate.Source, topicstate.Mirrored) {
			return true
		}
	}
	return false
}

// holdsRecords reports whether a worker has the last copy of some records on its disk, or is about to write them from its
// memory.
func holdsRecords(p *status.Partition) bool {
	return p.SpilledBytes > 0 || observe.Sending(p) && p.Acked >= 0 && p.Position > p.Acked
}

// uncopiedEnds returns the gaps up to the last known end offsets of a deleted topic.
func uncopiedEnds(partitions status.Partitions) (found []offsets.Gap) {
	for _, p := range partitions {
		copied := max(p.Acked, p.Committed)
		if copied >= 0 && p.SourceLastStable > copied {
			found = append(found, offsets.Gap{
				Kind:      offsets.GapTruncated,
				TopicID:   p.SourceTopicID,
				Partition: p.Partition,
				From:      copied,
				To:        p.SourceLastStable,
			})
		}
	}
	return found
}

func contentOf(cluster *logscan.Snapshot, topic string) topicstate.Copy {
	described := topicstate.Copy{ID: cluster.Topics[topic].ID}
	for _, p := range cluster.Partitions(topic) {
		if cluster.Of(p).Err != nil {
			return topicstate.Copy{ID: described.ID, Offsets: -1}
		}
		described.Offsets += int64(cluster.Of(p).End)
	}
	return described
}

// store changes the opposite direction's copies of the records too, because they outlast the reverse direction.
func (d *deletions) store(ctx context.Context, next map[string]topicstate.Transition) error {
	both := d.pair.directions()
	copies := topicstate.Copies(next)
	maps.DeleteFunc(copies, func(_ string, copied topicstate.Transition) bool {
		return both.copyOf(copied.Target).Phase == topicstate.None
	})

	switch opposite, _ := d.pair.opposite(); {
	case opposite != nil:
		if err := opposite.store(ctx, copies); err != nil {
			return err
		}
	case d.route.Direction == route.Reverse:
		return fmt.Errorf("%w: this process does not lead the forward direction", offsets.ErrUnavailable)
	}
	return d.pair.own.store(ctx, next)
}

func (d *deletions) announce(name string, partitions status.Partitions) {
	message := fmt.Sprintf("topic %s was deleted on %s; its copy stays on %s", name, d.route.Source, d.route.Target)
	var lost int64
	for _, gap := range uncopiedEnds(partitions) {
		lost += int64(gap.To - gap.From)
	}
	if lost > 0 {
		message += ", and lacks at least the last " + human.Plural(lost, "offset")
	} else if slices.ContainsFunc(partitions, func(p *status.Partition) bool { return p.SourceLastStable < 0 }) {
		message += ", and may lack the last records, because no worker has read the end offsets"
	}
	d.events.Emit(events.Event{Type: events.TopicDeleted, Severity: events.Warning, Topic: name, Message: message})
}

// prepareRecreated lets the deleted topics among some topics start like new ones, if the target has no earlier copy of them.
// Otherwise the workers append the new topic to its old copy, as route.on.recreated says.
func (d *deletions) prepareRecreated(ctx context.Context, names []string) error {
	both := d.pair.directions()
	topics := map[string]observe.Topic{}
	for _, name := range names {
		if both.stateOf(name).Phase == topicstate.Deleted {
			topics[name] = observe.Topic{Target: d.targetName(name)}
		}
	}
	if len(topics) == 0 {
		return nil
	}

	source := d.observer.Source(ctx, slices.Collect(maps.Keys(topics))...)
	target := d.observer.Target(ctx, observe.TargetsOf(topics)...)
	if err := cmp.Or(source.Err, target.Err); err != nil {
		return fmt.Errorf("describe the recreated topics: %w", err)
	}
	var seeds []offsets.Checkpoint
	replaced := replacedTargets{}
	for name, topic := range topics {
		switch {
		case target.Empty(topic.Target):
			seeds = append(seeds, fullCopySeeds(source, name, 0)...)
			replaced[name] = route.TopicID{}
		case both.stateOf(name).Active == topicstate.Target:
			return &route.InvalidError{Key: "topic", Value: name, Reason: "cannot be added, because " + d.route.Target + " has records in it too"}
		}
	}
	if len(seeds) == 0 {
		return nil
	}
	if err := d.pair.own.storeCheckpoints(ctx, seeds, replaced); err != nil {
		return err
	}
	return d.gaps.Change(ctx, slices.Collect(maps.Keys(replaced)), func(string, []offsets.Gap) []offsets.Gap { return nil })
}

// findUsedCopies looks for the topics that the target has deleted, and that applications have since written or created on the
// source. Only an operator can tell that from a stray write to an old copy, so no direction adds such a topic by itself.
func (d *deletions) findUsedCopies(ctx context.Context) {
	deleted := d.pair.directions().deletedOn(topicstate.Target)
	if len(deleted) == 0 {
		d.inUse.Store(nil)
		return
	}
	source := d.observer.Source(ctx, slices.Collect(maps.Keys(deleted))...)
	if source.Err != nil {
		return
	}

	var names []string
	for _, name := range slices.Sorted(maps.Keys(deleted)) {
		if !source.Missing(route.Partition{Topic: name}) && deleted[name].Copy.ChangedTo(contentOf(source, name)) {
			names = append(names, name)
		}
	}
	d.inUse.Store(&names)
}

// claims reports whether `causeway topics add` must give a topic that the target has deleted to this direction.
func (d *deletions) claims(name string) bool {
	both := d.pair.directions()
	if !both.stateOf(name).Is(topicstate.Target, topicstate.Deleted) || both.own.mirrorsNothing() {
		return false
	}
	return both.opposite == nil || both.opposite.mirrorsNothing() || slices.Contains(d.usedCopies(), name)
}

func (d *deletions) usedCopies() []string { return *cmp.Or(d.inUse.Load(), &[]string{}) }

// conditions returns a condition for each topic that findUsedCopies has found. It does no I/O.
func (d *deletions) conditions() (all []status.Condition) {
	for _, name := range d.usedCopies() {
		if d.claims(name) {
			message := fmt.Sprintf("topic %s was deleted on %s, and is now in use on %s", name, d.route.Target, d.route.Source)
			all = append(all, status.TopicNotMirrored.Of(status.ScopeTopic, name, message))
		}
	}
	return all
}

// wasManual reports whether an operator had added a topic that the source has deleted, and may have created again. Only the own
// record counts, because the state on the other cluster must not add a topic that the file does not select.
func (d directions) wasManual(name string) bool {
	deletion := d.own.Records[name].Deletion
	return deletion != nil && deletion.Manual && d.stateOf(name).Active == topicstate.Source
}

// deletedOn returns the topics that one of the clusters has deleted while it was active, by their names on the source.
func (d directions) deletedOn(active topicstate.Side) map[string]*topicstate.Deletion {
	all := map[string]*topicstate.Deletion{}
	for name, record := range d.own.Records {
		if record.Deletion != nil {
			all[name] = record.Deletion
		}
	}
	if d.opposite != nil {
		for _, record := range d.opposite.Records {
			if record.Deletion != nil && record.Generation >= d.own.Records[record.Target].Generation {
				all[record.Target] = record.Deletion
			}
		}
	}
	maps.DeleteFunc(all, func(name string, _ *topicstate.Deletion) bool {
		return !d.stateOf(name).Is(active, topicstate.Deleted)
	})
	return all
}
