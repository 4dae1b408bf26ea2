package gaps

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/boundary"
	"github.com/causeway-mirror/causeway/controller/cutover/history"
	"github.com/causeway-mirror/causeway/controller/cutover/observe"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// Standby finds the records on the target that are not the one copy of a source record. They come from a producer that has
// missed a cutover, from a second deployment, or from a worker that could not avoid duplicates. It is safe for concurrent use.
//
// A worker notices another producer only when it writes to the same partition, which it never does if all producers have
// missed the cutover.
type Standby struct {
	deps Deps

	mu       sync.Mutex
	merged   map[string]bool             // the latest result of Deps.MergedTargets
	examined map[route.Partition]suspect // what was read already
}

// suspect is a target partition that has other offsets between or after the copies.
type suspect struct {
	topic  route.TopicID
	ranges []offsets.ForeignRange
}

// SharedTargets implements observe.Deps.SharedTargets.
func (s *Standby) SharedTargets() map[string]bool {
	state := s.deps.Finder.Promotions.State()
	targetOf := map[string]string{}
	mirrored, _ := s.deps.Observer.LastTopics()
	for name, topic := range mirrored {
		targetOf[name] = topic.Target
	}
	for name, record := range state.Promoted {
		targetOf[name] = record.Target
	}

	writers := s.deps.OtherWriters()
	s.mu.Lock()
	defer s.mu.Unlock()
	shared := map[string]bool{}
	for name, target := range targetOf {
		_, seen := shared[target]
		// After a failback, the lineage records can still name a cluster that was replaced.
		shared[target] = seen || writers[target].Name != "" || s.merged[target] && state.Returned[name] == nil
	}
	return shared
}

// Check stores the gaps that it finds. It reads only the partitions whose offsets show that there may be one. Unless all is
// set, it omits a topic that has foreign records already, because that topic may keep growing.
func (s *Standby) Check(ctx context.Context, all bool) error {
	finder := s.deps.Finder
	before := finder.Promotions.State()
	mirrored, _ := s.deps.Observer.LastTopics()
	topics := maps.Clone(mirrored)
	maps.DeleteFunc(topics, func(name string, topic observe.Topic) bool {
		isStandby := topic.Target != "" && before.Promoted[name] == nil && !s.deps.Busy(name)
		return !isStandby || !all && hasForeign(finder.Table.Known()[name], before.Returned[name])
	})
	if len(topics) == 0 {
		return nil
	}

	observed, err := s.deps.Observer.Logs(ctx, topics, observe.TargetOnly)
	if err != nil {
		return err
	}
	// The workers are read after the logs, so that they have seen the acknowledgements of their own records.
	verdict, err := s.deps.Observer.Workers(ctx)
	if err != nil {
		return err
	}
	suspects := suspectsOf(observed.WithStatus(verdict, time.Now()))
	unread, err := s.toRead(ctx, observed, suspects)
	if err != nil || len(unread) == 0 {
		return err
	}
	found, failed, err := finder.FindForeign(ctx, finder.Target, observed.Target, unread)
	if err != nil {
		return err
	}

	err = finder.Promotions.Update(ctx, func(now *history.State) (history.Change, error) {
		maps.DeleteFunc(found, func(name string, _ []offsets.Gap) bool { // a cutover may have moved the applications
			return now.Promoted[name] != nil || now.Returned[name] != before.Returned[name]
		})
		return history.Change{}, finder.Table.Add(ctx, found)
	})
	if err != nil {
		return err
	}

	maps.DeleteFunc(suspects, func(p route.Partition, _ suspect) bool { // the next check reads these again
		log := observed.Target.Of(observed.TargetOf(p))
		return failed[p] != nil || log.LastStable < log.End
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	s.examined = suspects
	return nil
}

// toRead returns the target partitions of the suspects that have changed, unless other deployments merge topics there.
func (s *Standby) toRead(
	ctx context.Context, observed *observe.Observation, suspects map[route.Partition]suspect,
) (map[route.Partition]route.Partition, error) {
	unread := map[route.Partition]route.Partition{}
	s.mu.Lock()
	for p, now := range suspects {
		if earlier := s.examined[p]; earlier.topic != now.topic || !slices.Equal(earlier.ranges, now.ranges) {
			unread[p] = observed.TargetOf(p)
		}
	}
	s.mu.Unlock()
	if len(unread) == 0 {
		return unread, nil
	}

	merged, err := s.deps.MergedTargets(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the routes that write to %s: %w", s.deps.Route.Target, err)
	}
	s.mu.Lock()
	s.merged = merged
	s.mu.Unlock()
	shared := s.SharedTargets()
	maps.DeleteFunc(unread, func(_, target route.Partition) bool { return shared[target.Topic] })
	return unread, nil
}

func suspectsOf(observed *observe.Observation) map[route.Partition]suspect {
	suspects := map[route.Partition]suspect{}
	for _, p := range observed.Partitions {
		_, started := observed.Started(p)
		part := observed.Cut(p)
		log := observed.Target.Of(part.Target)
		reported := observed.Reported(p)
		if !started || !part.Exclusive() || log.Err != nil || !observe.Sending(reported) || observed.TargetLost(p) {
			continue
		}
		// During an outage of the source, the applications may move before the failover. A failback copies their records.
		if part.Returned == nil && reported.State != status.StateMirroring {
			continue
		}

		ranges := part.ForeignRanges(log.Start)
		if reported.TargetEnd >= 0 && log.End > reported.TargetEnd {
			ranges = append(ranges, offsets.ForeignRange{From: reported.TargetEnd, To: log.End})
		}
		if len(ranges) > 0 {
			suspects[p] = suspect{topic: part.Checkpoint.TargetTopicID, ranges: ranges}
		}
	}
	return suspects
}

// hasForeign reports whether other producers have written to the target since the direction has started, and whether that is
// not accepted. since may be nil.
func hasForeign(known []offsets.Gap, since *boundary.Returned) bool {
	return slices.ContainsFunc(known, func(g offsets.Gap) bool {
		return g.OnTarget && g.Kind == offsets.GapForeign && g.Accepted.IsZero() && g.To > since.Start(g.TopicID, g.Partition)
	})
}
