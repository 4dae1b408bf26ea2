package connector_test

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// orderedStore records the order in which events and offsets are stored.
type orderedStore struct {
	offsets.Store

	mu    sync.Mutex
	order []string
}

func (s *orderedStore) SaveEvent(ctx context.Context, text []byte) error {
	err := s.Store.SaveEvent(ctx, text)
	var e events.Event
	if json.Unmarshal(text, &e) == nil && err == nil {
		s.record(string(e.Type))
	}
	return err
}

func (s *orderedStore) SwapDocument(ctx context.Context, name string, old, next []byte) error {
	err := s.Store.SwapDocument(ctx, name, old, next)
	if strings.HasPrefix(name, "gaps-") && err == nil {
		s.record("gap")
	}
	return err
}

func (s *orderedStore) Save(ctx context.Context, checkpoints []offsets.Checkpoint) error {
	err := s.Store.Save(ctx, checkpoints)
	for _, c := range checkpoints {
		s.record(fmt.Sprintf("offset %d", c.SourceOffset))
	}
	return err
}

func (s *orderedStore) Begin(ctx context.Context, old *offsets.Checkpoint, next offsets.Checkpoint) error {
	err := s.Store.Begin(ctx, old, next)
	s.record(fmt.Sprintf("offset %d", next.SourceOffset))
	return err
}

func (s *orderedStore) record(what string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := len(s.order); n == 0 || s.order[n-1] != what { // ignore repeats, because a clean stop stores the same offset again
		s.order = append(s.order, what)
	}
}

func (s *orderedStore) recorded() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]string(nil), s.order...)
}

// The event and the known gap must be stored before the offset. Otherwise a crash between the two would skip records without reporting
// it.
func TestSkippedRangeEventIsStoredBeforeTheCheckpoint(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	k.CreateTopic(t, "short", 1, nil)
	cl := k.Client(t, kgo.DefaultProduceTopic("short"))
	write := func(n int) {
		for range n {
			produce(t, cl, kgo.StringRecord("x"))
		}
	}
	part := route.Partition{Topic: "short"}
	state := t.TempDir()
	write(2)
	c, stop := start(t, k.Bootstrap(), k.Bootstrap(), state, nil)
	c.Assignment.Add(part)
	caughtUp(t, c, "short")
	stop()

	write(3)
	ends := kadm.Offsets{}
	ends.Add(kadm.Offset{Topic: "short", At: 5})
	deleted, err := kadm.NewClient(cl).DeleteRecords(t.Context(), ends)
	require.NoError(t, err)
	require.NoError(t, deleted.Error())
	store := openDir(t, state)
	ordered := &orderedStore{Store: store}
	c, stop = startOn(t, k.Bootstrap(), k.Bootstrap(), ordered, nil)
	c.Assignment.Add(part)
	testkit.AwaitTrue(t, func() bool {
		saved := ordered.recorded()
		return len(saved) > 0 && saved[len(saved)-1] == "offset 5"
	})
	stop()
	require.Equal(t, []string{"offset 2", "source_truncated", "range_skipped", "gap", "offset 2", "offset 5"}, ordered.recorded())
}
