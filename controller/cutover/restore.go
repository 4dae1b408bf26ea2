package cutover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/offsets"
)

// RestoreDocuments adds the missing documents of a backup to the store, and reloads the cutovers that the term keeps in
// memory. Documents are never deleted, so a row that was deleted after the backup, such as a promotion that has ended,
// does not return. The lineage records outlast the state, so they decide about the promotions that they list.
//
// promoted reports whether a topic is promoted at the time of its call. It does no I/O.
func (m *Manager) RestoreDocuments(
	ctx context.Context, saved offsets.Documents,
) (promoted func(topic string) bool, err error) {
	t, err := m.leading(ctx)
	if err != nil {
		return nil, err
	}
	marks, err := t.deps.Mirror.Marks(ctx)
	if err != nil {
		return nil, fmt.Errorf("read the promoted topics from the lineage records on the target: %w", err)
	}
	if err = t.restoreDocuments(ctx, maps.Clone(saved), marks); err != nil {
		return nil, fmt.Errorf("restore the promotions and the other tables: %w", err)
	}
	return func(topic string) bool { return t.state.Load().promoted[topic] != nil }, nil
}

// restoreDocuments stores the missing documents. It omits a plan that was running during the backup. That plan has
// probably ended since, and a failback that ran again would move the checkpoints of the opposite direction back.
//
// It also omits a promotion that has ended or was replaced, because a failback from its offsets would duplicate records.
// A promotion that is still current is added even to an existing document, which a truncation may have left.
func (t *term) restoreDocuments(ctx context.Context, documents offsets.Documents, marks map[string]lineage.Promotion) error {
	rows, err := cutovers(documents).Load(ctx)
	if err != nil {
		return err
	}
	var omitted, current []string
	for key, r := range rows {
		switch mark := marks[strings.TrimPrefix(key, keyPromoted)]; {
		case r.Plan != nil && r.Plan.State == Running:
			omitted = append(omitted, key)
		case r.Promoted == nil || mark.Plan == "" || mark.Plan < r.Promoted.Plan:
		case mark.Ended || mark.Plan > r.Promoted.Plan:
			omitted = append(omitted, key)
		default:
			current = append(current, key)
		}
	}
	// The table was readable, and it only shrinks, so this cannot fail.
	_ = cutovers(documents).Update(ctx, omitted, func(string, row, bool) (row, bool) { return row{}, false })
	t.writing.Lock()
	defer t.writing.Unlock()
	var writes errgroup.Group
	for name, text := range documents {
		writes.Go(func() error {
			if err := t.deps.Store.SwapDocument(ctx, name, nil, text); !errors.Is(err, offsets.ErrConflict) {
				return err
			}
			return nil
		})
	}
	if err = writes.Wait(); err != nil {
		return err
	}
	err = cutovers(t.deps.Store).Update(ctx, current, func(key string, old row, _ bool) (row, bool) { return cmp.Or(old, rows[key]), true })
	if err != nil {
		return err
	}
	if rows, err = t.readRows(ctx); err != nil {
		return err
	}
	s := t.state.Load()
	for _, p := range s.running() { // run.replace recognizes a running plan by its address
		delete(rows, keyPlan+p.ID)
	}
	t.state.Store(s.with(rows))
	return errors.Join(t.readGaps(ctx), t.gateways.Load(ctx))
}
