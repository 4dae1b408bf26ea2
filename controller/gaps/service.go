package gaps

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// Service serves the gaps of one direction to the API. It is safe for concurrent use.
type Service struct {
	// Leading returns the Watcher of the current term of leadership, or route.ErrNotLeader.
	Leading func(context.Context) (*Watcher, error)
}

// CheckSource measures the stranded tails now, and the records that applications have written to a former source.
// If the source is unreachable, their size becomes unknown.
func (s *Service) CheckSource(ctx context.Context) error {
	watcher, err := s.Leading(ctx)
	if err != nil {
		return err
	}
	// The searches are independent, and each stores what it finds, so both run even if one fails.
	sourceErr := watcher.CheckSource(ctx)
	standbyErr := watcher.Foreign.Check(ctx, true)
	return errors.Join(sourceErr, standbyErr)
}

// Gaps returns the known gaps of the direction, sorted by topic, partition and offset. Call CheckSource first to
// include the latest writes to the source of a promoted topic. If that source could not be read, the list has a gap
// without an end.
func (s *Service) Gaps(ctx context.Context) (all []Gap, err error) {
	watcher, err := s.Leading(ctx)
	if err != nil {
		return nil, err
	}
	state := watcher.promotions.Table() // before the gaps, which are stored before the rows
	if err = watcher.table.Read(ctx); err != nil {
		return nil, err
	}
	gaps := watcher.own(state)
	for _, name := range state.Unsettled() {
		gaps[name] = offsets.WithGaps(gaps[name], state.Promoted[name].UnknownTails()...)
	}
	for _, topic := range watcher.deps.NotInOtherRoutes(slices.Sorted(maps.Keys(gaps))) {
		for _, gap := range gaps[topic] {
			named := Gap{Gap: gap, Topic: topic, Cluster: watcher.deps.Route.Source, ClusterTopic: topic, Code: CodeOf(&gap)}
			if gap.OnTarget {
				named.Cluster = watcher.deps.Route.Target
				named.ClusterTopic = watcher.deps.TargetName(topic)
			}
			all = append(all, named)
		}
	}
	return all, nil
}

func notListed(gap *Gap) error {
	return &route.NotFoundError{
		What: "gap",
		Name: fmt.Sprintf("%s-%d from offset %d to %d", gap.Topic, gap.Partition, gap.From, gap.To),
	}
}

// AcceptGaps accepts exactly the offsets of gaps that Gaps has returned, so it never accepts records that the operator
// has not seen. It is idempotent. It changes nothing and returns *route.NotFoundError if a gap is not stored or has no
// end.
func (s *Service) AcceptGaps(ctx context.Context, listed []Gap) error {
	watcher, err := s.Leading(ctx)
	if err != nil {
		return err
	}
	own := watcher.own(watcher.promotions.Table())
	byTopic := map[string][]Gap{}
	for i := range listed {
		gap := &listed[i]
		if !slices.ContainsFunc(own[gap.Topic], func(stored offsets.Gap) bool { return Contains(&stored, gap) }) {
			return notListed(gap)
		}
		byTopic[gap.Topic] = append(byTopic[gap.Topic], *gap)
	}
	return watcher.table.Change(ctx, slices.Collect(maps.Keys(byTopic)), func(topic string, known []offsets.Gap) []offsets.Gap {
		for n := range byTopic[topic] {
			gap := &byTopic[topic][n]
			i := slices.IndexFunc(known, func(stored offsets.Gap) bool {
				return stored.Accepted.IsZero() && Contains(&stored, gap)
			})
			if i >= 0 {
				whole := known[i]
				known[i].From = gap.From
				known[i].To = gap.To
				// The operator has accepted the records that the log had at the listing.
				known[i].NextLeaderEpoch = min(whole.NextLeaderEpoch, gap.NextLeaderEpoch)
				known[i].Accepted = time.Now().UTC()
				known = offsets.WithGaps(known, whole)
			}
		}
		return known
	})
}

// GapRecords returns the first page of the records of a gap that Gaps has returned, or of a range that the dry run of a
// rebuild has listed. For the next page, set From to GapPage.Next. Errors: *route.NotFoundError and
// *finding.RefusedError.
func (s *Service) GapRecords(ctx context.Context, gap Gap) (boundary.GapPage, error) {
	watcher, err := s.Leading(ctx)
	if err != nil {
		return boundary.GapPage{}, err
	}
	known := slices.ContainsFunc(watcher.table.Known()[gap.Topic], func(stored offsets.Gap) bool {
		return Contains(&stored, &gap)
	})
	if !known && !watcher.deps.ListedByRebuild(&gap) {
		return boundary.GapPage{}, notListed(&gap)
	}
	target := watcher.deps.TargetName(gap.Topic)
	if err = watcher.deps.Selection.Permit(gap.Topic, target); err != nil { // stored state must not give access to other topics
		return boundary.GapPage{}, err
	}
	p := route.Partition{Topic: gap.Topic, Partition: gap.Partition}
	if gap.OnTarget {
		p.Topic = target
	}
	page, err := watcher.deps.Finder.cluster(gap.OnTarget).ReadGap(ctx, p, gap.TopicID, gap.From, gap.To)
	if _, open := errors.AsType[boundary.OpenTransactionError](err); open {
		return page, finding.Refusal("", status.OpenTransaction, err.Error()) // the remedy needs no route
	}
	return page, err
}
