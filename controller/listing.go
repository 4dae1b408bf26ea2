package controller

import (
	"context"
	"fmt"
	"slices"
	"time"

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
	// Widened is true once a reload has selected a topic that already existed. A recovery point that the term has inherited
	// does not cover that topic.
	Widened bool

	counts map[string]int32 // the response to the request of At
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

	report := s.report.Load()
	unmirrored := s.failure.Load() != nil || slices.ContainsFunc(s.Problems(), func(p selection.Problem) bool {
		return p.Blocking && !p.Deleted
	})
	state := s.cluster.State()
	grown := false
	for name, count := range counts {
		if topic, mirrored := state.Topics[name]; mirrored {
			grown = grown || topic.Partitions < count
		} else if s.WouldMirror(name) && !report.examined(name) {
			unmirrored = true
		}
	}

	next := &Listing{Listed: last.Listed, At: start, Widened: last.Widened, counts: counts}
	if !grown {
		next.Partitions = start
	}
	if !grown && !unmirrored {
		next.Topics = start
	}
	s.listing.Store(next)
}

// recordReload ends the proof that no further topic is selected, if the current configuration adds an existing topic to the
// previous one. Any other reload keeps the proof, because it cannot be repeated during an outage of the source.
func (s *Selection) recordReload(previous *Discovery) {
	s.recording.Lock()
	defer s.recording.Unlock()
	next := *s.Listing()
	state := s.cluster.State()
	for name := range next.counts {
		_, mirrored := state.Topics[name]
		if !mirrored && s.WouldMirror(name) && !previous.discovers(name) {
			next.Topics = time.Time{}
			next.Widened = true
		}
	}
	s.listing.Store(&next)
}
