package controller

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Listing is what the lists of the source's topics prove about the recovery point. The log end offsets of the assigned
// partitions cannot show the records of a topic or a partition that was created since the last discovery. A Listing must not
// be changed.
type Listing struct {
	status.Listed

	// At is the time before the latest request that has succeeded. It is zero if the source has not responded in this term.
	At time.Time
	// CreatedAfter has the partitions that were created in this term, each with a time at which it did not exist yet. Such
	// a partition has that recovery point until it has caught up.
	CreatedAfter map[route.Partition]time.Time

	counts   map[string]int32    // the partition counts of the source at the time At
	assigned *coordination.State // after the response
}

// Listing returns the latest Listing. Call it before Term.State.
func (s *Selection) Listing() *Listing {
	if latest := s.listing.Load(); latest != nil {
		return latest
	}
	return &Listing{}
}

// List lists the topics of the source, and updates the Listing. Unlike a discovery, it changes no assignment.
func (s *Selection) List(ctx context.Context) error {
	start := time.Now()
	counts, err := s.source.Counts(ctx)
	if err != nil {
		return fmt.Errorf("list the source's topics: %w", err)
	}
	s.recordListing(start, counts)
	return nil
}

// recordListing adds the response to a request that began at start.
func (s *Selection) recordListing(start time.Time, counts map[string]int32) {
	s.recording.Lock()
	defer s.recording.Unlock()
	last := s.Listing()
	if start.Before(last.At) || len(counts) == 0 { // a broker that is starting can list no topic
		return
	}

	examined := s.report.Load().listed
	unmirrored := s.failure.Load() != nil || slices.ContainsFunc(s.Problems(), func(p selection.Problem) bool {
		return p.Blocking && !p.Deleted
	})
	state := s.cluster.State()
	selected := func(topic string) bool {
		_, mirrored := state.Topics[topic]
		return mirrored || s.WouldMirror(topic)
	}
	grown := false
	for name, count := range counts {
		if topic, mirrored := state.Topics[name]; mirrored {
			grown = grown || topic.Partitions < count
		} else if examined[name] == 0 && s.WouldMirror(name) {
			unmirrored = true
		}
	}

	next := &Listing{
		Listed:       last.Listed,
		At:           start,
		CreatedAfter: last.createdSince(counts, selected),
		counts:       counts,
		assigned:     state,
	}
	if !grown {
		next.Partitions = start
	}
	if !grown && !unmirrored {
		next.Topics = start
	}
	s.listing.Store(next)
}

// createdSince returns CreatedAfter for the listing that follows l.
func (l *Listing) createdSince(counts map[string]int32, selected func(topic string) bool) map[route.Partition]time.Time {
	if l.At.IsZero() || maps.Equal(counts, l.counts) {
		return l.CreatedAfter
	}

	created := maps.Collect(maps.All(l.CreatedAfter))
	maps.DeleteFunc(created, func(p route.Partition, _ time.Time) bool { return p.Partition >= counts[p.Topic] })
	for name, count := range counts {
		// An assigned partition is not new, even if a broker with old metadata has omitted it.
		known := max(l.counts[name], l.assigned.Topics[name].Partitions)
		for n := known; n < count && selected(name); n++ {
			created[route.Partition{Topic: name, Partition: n}] = l.At
		}
	}
	return created
}
