package connector

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// Searching a log can take minutes. Searches therefore run in the background, where they do not delay the start of other
// partitions, and wake the control loop when they finish.

const (
	// concurrentSearches limits the searches of one worker. Each one holds a connection and one fetch response.
	concurrentSearches = 4
	// searchWait is how long the start of a topic waits for its searches. Most finish sooner and need no second attempt.
	searchWait = time.Second
	// searchBackoff is how many times its own duration the result of a search stays valid.
	searchBackoff = 10
)

// errSearching is the reason why a partition has not started while its search is running.
var errSearching = errors.New("comparing the target partition with the source to find where to start")

// searchKind is the purpose of a search.
type searchKind int8

const (
	searchEvidence searchKind = iota // does the target already have a copy of the partition?
	searchResume                     // which source offset follows the target's last record?
	searchKinds
)

// searches holds a partition's latest search of each kind. A reset to the target needs both: every start attempt looks
// for evidence first, and that must not cancel the search for the position, which can take many attempts.
type searches [searchKinds]*search

// search is a running or finished search for one partition. Only the goroutine that starts the partition's topic uses it.
type search struct {
	waited bool          // the control loop waits only once for each search
	done   chan struct{} // closed when the fields below are set

	result  searchResult
	err     error
	expires time.Time

	previous *search // the expired search, whose result holds until this one finishes
}

func (s *search) finished() bool {
	select {
	case <-s.done:
		return true
	default:
		return false
	}
}

// topicSearches is what the searches of one attempt to start a topic share.
type topicSearches struct {
	deadline time.Time // for waiting for them

	once      sync.Once
	producers knownProducers
	err       error
}

// startSearch starts a search for a partition, unless one of that kind is running or has a result that is still valid.
func (c *Connector) startSearch(ctx context.Context, t *pair, p *partition, kind searchKind, run func(context.Context, *targetSearcher) (searchResult, error)) {
	old := p.searches[kind]
	if old != nil && (!old.finished() || time.Now().Before(old.expires)) {
		return
	}
	s := &search{done: make(chan struct{})}
	if old != nil && old.halts() {
		s.previous, old.previous = old, nil
	}
	p.searches[kind] = s
	c.drains.Go(func() {
		defer c.signal()
		defer close(s.done)
		select {
		case c.searchSlots <- struct{}{}:
			defer func() { <-c.searchSlots }()
		case <-ctx.Done():
			s.err = ctx.Err()
			return
		}
		began := time.Now()
		var searcher *targetSearcher
		if searcher, s.err = c.newSearcher(ctx, t, p.source); s.err == nil {
			s.result, s.err = run(ctx, searcher)
		}
		validFor := c.cfg.Timers.RetryBackoffMax // after an error that a retry may fix
		if s.err == nil || s.halts() {
			validFor = max(c.cfg.LoopInterval, searchBackoff*time.Since(began))
		}
		s.expires = time.Now().Add(validFor)
	})
}

// halts reports whether a finished search keeps its partition halted.
func (s *search) halts() bool {
	_, unmatched := errors.AsType[*NoMatchError](s.err)
	return unmatched || s.result.evidence != ""
}

// awaitSearch returns the result of a partition's search, or errSearching if there is none yet.
func awaitSearch(ctx context.Context, t *pair, p *partition, kind searchKind) (searchResult, error) {
	s := p.searches[kind]
	if !s.finished() && s.previous != nil {
		return s.previous.result, s.previous.err
	}
	if t.searches.deadline.IsZero() {
		t.searches.deadline = time.Now().Add(searchWait)
	}
	if !s.finished() && !s.waited {
		s.waited = true
		timeout := time.NewTimer(time.Until(t.searches.deadline))
		defer timeout.Stop()
		select {
		case <-s.done:
		case <-timeout.C:
		case <-ctx.Done():
		}
	}
	if !s.finished() {
		return searchResult{}, errSearching
	}
	if s.err != nil && !s.halts() {
		return searchResult{}, fmt.Errorf("compare the target partition with the source: %w", s.err)
	}
	return s.result, s.err
}
