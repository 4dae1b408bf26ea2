package gaps

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/offsets"
)

// StartComparer finds the records that the target has deleted before they expired, and stores them as known gaps. A
// failover can therefore report them without the source. It is safe for concurrent use.
//
// Unlike other gaps, these can end: the records expire on the source too, or are copied again. The gaps of a promoted topic
// no longer change, because its applications may delete records on the target.
type StartComparer struct {
	table  *Table
	expiry *Expiry

	comparing backoff.Mutex
	results   map[route.Partition]*deletion // guarded by comparing
}

// NewStartComparer returns a StartComparer. It does no I/O.
func NewStartComparer(table *Table, expiry *Expiry) *StartComparer {
	return &StartComparer{table: table, expiry: expiry, results: map[route.Partition]*deletion{}}
}

// deletion describes the source offsets of a partition whose copies the target has deleted.
type deletion struct {
	source, target route.Partition
	observedAt     time.Time
	whole          offsets.Gap
	unexplained    []offsets.Gap // the parts that are neither accepted nor in another gap

	outcome
}

// outcome is the result of Expiry.classify. The zero value means that there is none yet.
type outcome struct {
	checkedAt time.Time
	retention topicconfig.Retention
	early     bool // a record had not expired
	err       error
}

// recheckInterval is how long a result is reused for the same offsets. It only limits the requests of a cutover that
// polls. An operator may raise the retention just before a promote, and the deleted records are then a difference. A
// recheck reads no records while the retention stays the same.
const recheckInterval = time.Second

func (o *outcome) known() bool { return !o.checkedAt.IsZero() && o.err == nil }

func (o *outcome) due() bool { return time.Since(o.checkedAt) >= recheckInterval }

// Compare implements observe.Deps.CompareStarts. It does no I/O if the target has deleted nothing that the source has.
func (c *StartComparer) Compare(
	ctx context.Context, observed *observe.Observation, began time.Time,
) map[route.Partition]error {
	found := deletionsOf(observed, began)
	if len(found) == 0 {
		return nil
	}
	err := c.update(ctx, observed, found)

	failed := map[route.Partition]error{}
	for _, one := range found {
		switch {
		case one.err != nil:
			failed[one.source] = one.err
		case err != nil && len(one.unexplained) > 0 && (one.early || !one.known()):
			failed[one.source] = err
		}
	}
	return failed
}

// deletionsOf returns the mirrored partitions whose log start offsets differ, or that have a gap which may have ended.
func deletionsOf(observed *observe.Observation, began time.Time) (found []*deletion) {
	for _, p := range observed.Partitions {
		whole, known := observed.DeletedOnTarget(p)
		if !known || observed.Promotions.Promoted[p.Topic] != nil {
			continue
		}
		one := &deletion{source: p, target: observed.TargetOf(p), observedAt: began, whole: whole}
		stored := observed.Gaps[p.Topic]
		if whole.From >= whole.To && !slices.ContainsFunc(stored, one.replaces(observed)) {
			continue
		}

		// Kafka Streams has purged the topic while it was running on the target, and has read those records.
		returnedAt := observed.Promotions.Returned[p.Topic].Start(observed.Target.Topics[one.target.Topic].ID, p.Partition)
		if !groups.IsRepartition(p.Topic) || observed.Target.Of(one.target).Start > returnedAt {
			one.unexplained = whole.Without(slices.DeleteFunc(slices.Clone(stored), one.replaces(observed)))
		}
		found = append(found, one)
	}
	return found
}

// replaces returns a function that reports whether the comparison decides on a stored gap again. An accepted gap stays
// until it has ended, so that it cannot hide the deletion of a later copy. Surplus copies end when the target deletes
// them.
func (d *deletion) replaces(observed *observe.Observation) func(offsets.Gap) bool {
	return func(g offsets.Gap) bool {
		if g.OnTarget {
			deleted := g.To <= observed.Target.Of(d.target).Start || observed.Target.Recreated(d.target.Topic, g.TopicID)
			return g.Kind == offsets.GapSurplus && g.Partition == d.target.Partition && deleted
		}
		ended := max(g.From, d.whole.From) >= min(g.To, d.whole.To)
		return g.Kind == offsets.GapDeleted && g.Partition == d.source.Partition && (g.Accepted.IsZero() || ended)
	}
}

// update sets the outcomes, and stores the gaps that have changed.
func (c *StartComparer) update(ctx context.Context, observed *observe.Observation, found []*deletion) error {
	if err := c.comparing.Lock(ctx); err != nil {
		return err
	}
	defer c.comparing.Unlock()
	maps.DeleteFunc(c.results, func(_ route.Partition, d *deletion) bool { return time.Since(d.observedAt) > time.Hour })

	var due []*deletion
	byTopic := map[string][]*deletion{}
	for _, one := range found {
		previous := c.results[one.source]
		if previous != nil && previous.observedAt.After(one.observedAt) { // a later observation has finished first
			one.outcome = previous.outcome
			continue
		}
		if previous != nil && slices.Equal(previous.unexplained, one.unexplained) {
			one.outcome = previous.outcome
		}
		if len(one.unexplained) > 0 && one.due() {
			due = append(due, one)
		}
		c.results[one.source] = one
		byTopic[one.source.Topic] = append(byTopic[one.source.Topic], one)
	}
	c.expiry.classify(ctx, observed, due)

	maps.DeleteFunc(byTopic, func(topic string, all []*deletion) bool {
		stored := c.table.Known()[topic]
		return slices.Equal(stored, withDeletions(observed, stored, all))
	})
	if len(byTopic) == 0 {
		return nil
	}
	return c.table.Change(ctx, slices.Collect(maps.Keys(byTopic)), func(topic string, stored []offsets.Gap) []offsets.Gap {
		return withDeletions(observed, stored, byTopic[topic])
	})
}

// withDeletions returns the gaps of a topic after a comparison. It does not change its arguments.
func withDeletions(observed *observe.Observation, stored []offsets.Gap, all []*deletion) []offsets.Gap {
	kept := slices.Clone(stored)
	var added []offsets.Gap
	for _, one := range all {
		if one.err != nil {
			continue
		}
		gap := one.whole
		gap.At = time.Now().UTC()
		if i := slices.IndexFunc(kept, one.replaces(observed)); i >= 0 {
			gap.At = kept[i].At
		}
		kept = slices.DeleteFunc(kept, one.replaces(observed))
		if one.early {
			added = append(added, gap)
		}
	}
	return offsets.WithGaps(kept, added...)
}
