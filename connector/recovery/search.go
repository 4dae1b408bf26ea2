package recovery

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Searching a log can take minutes. Searches therefore run in the background, where they do not delay the start of other
// partitions, and call Deps.Wake when they finish.

const (
	// concurrentSearches limits the concurrent log searches of one worker. Each search uses a connection and the memory
	// for one fetch response.
	concurrentSearches = 4
	// searchWait is how long a starting topic waits for its log searches. Most searches finish sooner, so the topic
	// starts without a retry.
	searchWait = time.Second
	// searchBackoff limits the cost of repeated log searches. A result is reused for searchBackoff times the duration
	// of the search.
	searchBackoff = 10
)

// errSearching is the reason why a partition has not started while its source and target logs are being searched.
var errSearching = errors.New("comparing the target partition with the source to find where to start")

// searchKind is the purpose of a log search. A partition keeps its latest search of each kind, because a reset with
// `--to target` needs both kinds. Every start attempt first searches for previously copied records. That search must
// not replace a running search for the resume offset.
type searchKind int8

const (
	searchEvidence searchKind = iota // does the target already have a copy of the partition?
	searchResume                     // which source offset follows the target's last record?
	searchKinds
)

// search is a running or finished log search for one partition. Only the goroutine that starts the partition's topic
// uses it.
type search struct {
	waited bool          // Resolve waits only once for each search
	done   chan struct{} // closed when the fields below are set

	result  searchResult
	err     error
	expires time.Time

	previous *search // the expired search, whose result is used until this search finishes
}

func (s *search) finished() bool {
	select {
	case <-s.done:
		return true
	default:
		return false
	}
}

type searchFunc func(context.Context, *targetSearcher) (searchResult, error)

// startSearch starts a log search for a partition. It does nothing if a search of the same kind is running, or has
// finished with a result that is still valid.
func (a *attempt) startSearch(ctx context.Context, p *Partition, kind searchKind, run searchFunc) {
	old := p.searches[kind]
	if old != nil && (!old.finished() || time.Now().Before(old.expires)) {
		return
	}
	s := &search{done: make(chan struct{})}
	if old != nil && old.halts() {
		s.previous, old.previous = old, nil
	}
	p.searches[kind] = s
	ctx, cancel := context.WithCancel(ctx)
	a.searching.Go(func() {
		defer cancel()
		select {
		case <-p.Removed:
		case <-s.done:
		}
	})
	a.searching.Go(func() {
		defer a.deps.Wake()
		defer close(s.done)
		select {
		case a.searchSlots <- struct{}{}:
			defer func() { <-a.searchSlots }()
		case <-ctx.Done():
			s.err = ctx.Err()
			return
		}
		started := time.Now()
		var searcher *targetSearcher
		if searcher, s.err = a.newSearcher(ctx, p.Source); s.err == nil {
			s.result, s.err = run(ctx, searcher)
		}
		validFor := a.cfg.SearchRetry // after an error that a retry may fix
		if s.err == nil || s.halts() {
			validFor = max(a.cfg.SearchValidity, searchBackoff*time.Since(started))
		}
		s.expires = time.Now().Add(validFor)
	})
}

// halts reports whether the result of a finished log search requires the partition to stay halted.
func (s *search) halts() bool {
	_, unmatched := errors.AsType[*NoMatchError](s.err)
	return unmatched || s.result.evidence != ""
}

// awaitSearch returns the result of a search, or errSearching if there is none yet.
func (a *attempt) awaitSearch(ctx context.Context, s *search) (searchResult, error) {
	if !s.finished() && s.previous != nil {
		return s.previous.result, s.previous.err
	}
	if a.searchDeadline.IsZero() {
		a.searchDeadline = time.Now().Add(searchWait)
	}
	if !s.finished() && !s.waited {
		s.waited = true
		timeout := time.NewTimer(time.Until(a.searchDeadline))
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
