package events

import (
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestErrorsSurviveARestart(t *testing.T) {
	t.Parallel()
	store := &fakeFeed{}
	process := func() (*Log, *History, func()) {
		log := NewLog(route.Route{Source: "a", Target: "b", Instance: "1"}, "w", 100, hclog.NewNullLogger(), prometheus.NewRegistry())
		log.SetStore(store, 100)
		h := NewHistory(log)
		require.NoError(t, h.Load(t.Context(), store))
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- h.Persist(ctx) }()
		return log, h, func() { cancel(); require.NoError(t, <-done) }
	}
	log, _, stop := process()
	log.Emit(Event{Type: TopicDiscovered, Severity: Info, Message: "passing"})
	skipped := log.Emit(Of(route.Partition{Topic: "t", Partition: 3}, RangeSkipped, Error, "skipped").Range(5, 9))
	stop() // events that are emitted just before shutdown are still stored

	log, h, stop := process()
	defer stop()
	found := h.Since(0)
	require.Len(t, found, 1)
	require.Equal(t, skipped.ID, found[0].ID)
	require.Equal(t, route.Offset(9), *found[0].LastOffset)
	emitted := make(chan Event, 1)
	asked := 0
	require.True(t, h.Await(t.Context(), testkit.Timeout, RouteDegraded, func() bool {
		asked++
		if asked == 1 {
			go func() { emitted <- log.Emit(Event{Type: RouteDegraded, Severity: Error}) }()
		}
		found = h.Since(skipped.ID)
		return len(found) > 0
	}), "a new event wakes a waiting caller")
	fresh := <-emitted
	require.Len(t, found, 1)
	require.Equal(t, fresh.ID, found[0].ID)
}

// slowStore returns the result of its fakeStore after a delay, unless the caller cancels the write.
type slowStore struct {
	fakeStore

	delay time.Duration
}

func (s *slowStore) SaveEvent(ctx context.Context, text []byte) error {
	select {
	case <-time.After(s.delay):
		return s.fakeStore.SaveEvent(ctx, text)
	case <-ctx.Done():
		return offsets.ErrUnavailable
	}
}

// Regression test: the last write of the events added the store's own timeout to a shutdown. The delay depended on
// whether the shutdown began during a write or between two writes.
func TestUnreachableStoreDoesNotDelayTheShutdown(t *testing.T) {
	t.Parallel()
	const storeTimeout = 10 * time.Second
	for stopAfter := time.Duration(0); stopAfter < 2*storeTimeout; stopAfter += storeRetryInterval / 3 {
		synctest.Test(t, func(t *testing.T) {
			log := newLog()
			log.SetStore(&slowStore{fakeStore{fail: offsets.ErrUnavailable}, storeTimeout}, 100)
			log.Emit(Event{Type: RouteDegraded, Severity: Error})
			stop := time.Now().Add(stopAfter)
			ctx, cancel := context.WithDeadline(t.Context(), stop)
			defer cancel()
			require.ErrorIs(t, NewHistory(log).Persist(ctx), offsets.ErrUnavailable)
			require.LessOrEqual(t, time.Since(stop), finalFlushTimeout, "stopped after %s", stopAfter)
		})
	}
}

func TestShutdownDoesNotInterruptTheWriteOfAnEvent(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		log, store := newLog(), &slowStore{delay: finalFlushTimeout}
		log.SetStore(store, 100)
		e := log.Emit(Event{Type: RouteDegraded, Severity: Error})
		ctx, cancel := context.WithTimeout(t.Context(), store.delay/2)
		defer cancel()
		require.NoError(t, NewHistory(log).Persist(ctx))
		require.Equal(t, []int64{e.ID}, store.ids)
	})
}

// An API client polls for events after the last event ID that it has seen. It must not miss any events when the process
// restarts.
func TestEventIDsIncreaseAfterTheClockIsSetBack(t *testing.T) {
	t.Parallel()
	store := &fakeFeed{}
	ahead := Event{ID: time.Now().Add(time.Hour).UnixMicro(), Severity: Error}
	text, err := json.Marshal(ahead)
	require.NoError(t, err)
	require.NoError(t, store.SaveEvent(t.Context(), text))
	log := NewLog(route.Route{Source: "a", Target: "b", Instance: "1"}, "w", 100, hclog.NewNullLogger(), prometheus.NewRegistry())
	require.NoError(t, NewHistory(log).Load(t.Context(), store))
	require.Greater(t, log.Emit(Event{Severity: Info}).ID, ahead.ID)
}

// Regression test: one corrupt stored event hid all other events, reset the event IDs, and prevented the
// process from starting.
func TestAnUnreadableEventHidesNoOther(t *testing.T) {
	t.Parallel()
	store := &fakeFeed{}
	ahead := Event{ID: time.Now().Add(time.Hour).UnixMicro(), Severity: Error}
	text, err := json.Marshal(ahead)
	require.NoError(t, err)
	for _, one := range [][]byte{[]byte(`[1]`), text, []byte(`{"id":"seven"}`)} {
		require.NoError(t, store.SaveEvent(t.Context(), one))
	}
	log := NewLog(route.Route{Source: "a", Target: "b", Instance: "1"}, "w", 100, hclog.NewNullLogger(), prometheus.NewRegistry())
	h := NewHistory(log)
	require.NoError(t, h.Load(t.Context(), store))
	found := h.Since(0)
	require.Len(t, found, 1)
	require.Greater(t, log.Emit(Event{Severity: Info}).ID, ahead.ID)
}

// fakeFeed is an in-memory event store. Its read cursor is the number of events that have been read.
type fakeFeed struct {
	offsets.DocumentStore

	mu    sync.Mutex
	texts [][]byte
	err   error
}

func (s *fakeFeed) put(t *testing.T, e Event) {
	t.Helper()
	text, err := json.Marshal(e)
	require.NoError(t, err)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.texts, s.err = append(s.texts, text), nil
}

func (s *fakeFeed) SaveEvent(_ context.Context, text []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.texts = append(s.texts, text)
	return nil
}

func (s *fakeFeed) Events(ctx context.Context) ([][]byte, error) {
	found, _, err := s.EventsAfter(ctx, "")
	return found, err
}

func (s *fakeFeed) EventsAfter(_ context.Context, mark string) (found [][]byte, next string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n, _ := strconv.Atoi(mark)
	return s.texts[n:], strconv.Itoa(len(s.texts)), s.err
}

func TestErrorsOfTheWorkersAreShownWithTheControllersOwnEvents(t *testing.T) {
	log := NewLog(route.Route{Source: "a", Target: "b", Instance: "1"}, "c1", 100, hclog.NewNullLogger(), prometheus.NewRegistry())
	store := &fakeFeed{err: errors.New("zookeeper is not responding")}
	h := NewHistory(log)
	hourAgo := time.Now().Add(-time.Hour)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { // the test waits for this goroutine
		defer close(ended)
		h.Follow(ctx, store, time.Millisecond)
	}()
	defer func() { cancel(); <-ended }()
	// until waits for an event with the given message, and returns all events.
	until := func(since int64, message string) []Event {
		var found []Event
		testkit.AwaitTrue(t, func() bool {
			found = h.Since(since)
			return len(found) > 0 && found[len(found)-1].Message == message
		}, message)
		return found
	}
	store.mu.Lock()
	store.texts = append(store.texts, []byte("no JSON"))
	store.mu.Unlock()
	store.put(t, Event{ID: 7, Time: hourAgo, Worker: "w1", Type: PartitionHalted, Severity: Error, Message: "old"})
	until(0, "old")
	own := log.Emit(Event{Type: LeaderChanged, Severity: Info, Message: "own"})
	found := until(0, "own")
	require.Len(t, found, 2)
	require.Equal(t, hourAgo.UnixMicro(), found[0].ID)
	require.Less(t, found[0].ID, own.ID)

	store.put(t, Event{ID: 8, Time: hourAgo, Worker: "w2", Type: DiskFull, Severity: Error, Message: "new, from a slow clock"})
	require.True(t, h.Await(t.Context(), testkit.Timeout, DiskFull, func() bool { return len(h.Since(own.ID)) > 0 }))
	found = until(own.ID, "new, from a slow clock")
	require.Len(t, found, 1)
	require.Equal(t, "w2", found[0].Worker)
	require.Greater(t, found[0].ID, own.ID)
	require.True(t, found[0].Time.Equal(hourAgo))
}

// A controller and a worker on the same host have the same ID by default, and both store events.
func TestStoredEventsOfTwoProcessesWithOneIDAreListedOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h, store := NewHistory(newLog()), &fakeFeed{}
		h.SetStore(store, 100)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		go h.Follow(ctx, store, time.Second)
		synctest.Wait()
		own := h.EmitStored(Event{Type: TopicPromoted, Severity: Info})
		require.NoError(t, h.Flush(ctx))
		store.put(t, Event{ID: 7, Time: time.Now(), Worker: own.Worker, Type: DiskFull, Severity: Error})
		<-ctx.Done()
		found := h.Since(own.ID)
		require.Len(t, found, 1)
		require.Equal(t, DiskFull, found[0].Type)
	})
}
