package gaps

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"sync/atomic"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/offsets"
)

// Table holds the known gaps of one direction, by source topic. It is safe for concurrent use.
type Table struct {
	store   offsets.DocumentStore
	reading backoff.Mutex // keeps an older result from replacing a newer one
	known   atomic.Pointer[map[string][]offsets.Gap]
}

// NewTable returns a Table. Call Read before the other methods.
func NewTable(store offsets.DocumentStore) *Table { return &Table{store: store} }

// Known returns the gaps as of the latest read, by source topic. The caller must not change them.
func (t *Table) Known() map[string][]offsets.Gap { return *t.known.Load() }

// Read reads the whole table, to which the workers add too.
func (t *Table) Read(ctx context.Context) error {
	if err := t.reading.Lock(ctx); err != nil {
		return err
	}
	defer t.reading.Unlock()
	all, err := offsets.Gaps(t.store).Load(ctx)
	if err != nil {
		return fmt.Errorf("read the known gaps from the checkpoint store: %w", err)
	}
	t.known.Store(&all)
	return nil
}

// Change replaces the gaps of some topics.
func (t *Table) Change(
	ctx context.Context, topics []string, change func(topic string, known []offsets.Gap) []offsets.Gap,
) error {
	if err := offsets.ChangeGaps(ctx, t.store, topics, change); err != nil {
		return err
	}
	return t.Read(ctx)
}

// Add stores gaps, by source topic. A gap without a time gets the current one.
func (t *Table) Add(ctx context.Context, found map[string][]offsets.Gap) error {
	maps.DeleteFunc(found, func(_ string, gaps []offsets.Gap) bool { return len(gaps) == 0 })
	if len(found) == 0 {
		return nil
	}
	for _, gaps := range found {
		for i := range gaps {
			gaps[i].At = cmp.Or(gaps[i].At, time.Now().UTC())
		}
	}
	if err := offsets.AddGaps(ctx, t.store, found); err != nil {
		return err
	}
	return t.Read(ctx)
}

// Accept accepts those gaps of some topics that match.
func (t *Table) Accept(ctx context.Context, topics []string, matches func(*offsets.Gap) bool) error {
	return t.Change(ctx, topics, func(_ string, known []offsets.Gap) []offsets.Gap {
		for i := range known {
			if known[i].Accepted.IsZero() && matches(&known[i]) {
				known[i].Accepted = time.Now().UTC()
			}
		}
		return known
	})
}
