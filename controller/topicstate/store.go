package topicstate

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

func rows(documents offsets.DocumentStore) offsets.Table[Record] {
	return offsets.Table[Record]{Store: documents, Name: "topics"}
}

// Store holds the records of one direction during one term of leadership. It is safe for concurrent use.
type Store struct {
	rows    offsets.Table[Record]
	leading func() bool

	writing sync.Mutex // serializes the changes
	table   atomic.Pointer[Table]
}

// NewStore returns a Store that accepts changes while leading returns true. Call Load before the other methods.
func NewStore(documents offsets.DocumentStore, leading func() bool) *Store {
	s := &Store{rows: rows(documents), leading: leading}
	s.table.Store(NewTable(nil))
	return s
}

// Table returns the current records. It does no I/O.
func (s *Store) Table() *Table { return s.table.Load() }

// Load reads the stored records.
func (s *Store) Load(ctx context.Context) error {
	records, err := s.rows.Load(ctx)
	if err != nil {
		return err
	}
	for name, record := range records {
		records[name] = record.completed()
	}

	table := NewTable(records)
	for p, cut := range Partitions(table.Promoted) {
		if !table.Promoted[p.Topic].Settled() { // the source may have grown while there was no leader
			cut.Measured = false
		}
	}
	s.table.Store(table)
	return nil
}

// Update calls decide with the current records, and stores the change that it returns. No other change happens in between.
// After an error, some records may have changed in the store, but not in Table.
func (s *Store) Update(ctx context.Context, decide func(*Table) (Change, error)) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	if !s.leading() {
		return route.ErrNotLeader
	}
	change, err := decide(s.Table())
	changed := change.apply(s.Table())
	if err != nil || len(changed) == 0 {
		return err
	}

	err = s.rows.Update(ctx, slices.Collect(maps.Keys(changed)), func(name string, _ Record, _ bool) (Record, bool) {
		return changed[name], changed[name] != Record{}
	})
	if err != nil {
		return fmt.Errorf("store the state of the topics: %w", err)
	}

	records := maps.Collect(maps.All(s.Table().Records))
	maps.Copy(records, changed)
	maps.DeleteFunc(records, func(_ string, record Record) bool { return record == Record{} })
	s.table.Store(NewTable(records))
	return nil
}

// Put stores a change that does not depend on concurrent changes.
func (s *Store) Put(ctx context.Context, change Change) error {
	return s.Update(ctx, func(*Table) (Change, error) { return change, nil })
}

// Restore removes the outdated records from the documents of a backup, calls write to store the missing documents, and
// reloads the records. listed holds the promotions of the lineage records, which outlast the state.
//
// A promotion that has ended or was replaced is omitted, because a failback from its offsets would duplicate records.
// A promotion that is still current is added even to an existing document, which a truncation may have left.
func (s *Store) Restore(
	ctx context.Context, saved offsets.Documents, listed map[string]lineage.Promotion, write func() error,
) error {
	records, err := rows(saved).Load(ctx)
	if err != nil {
		return err
	}

	var omitted, current []string
	for name, record := range records {
		switch latest, found := listed[name]; {
		case record.Promotion == nil || !found:
		case latest.Plan == record.Promotion.Plan && !latest.Ended:
			current = append(current, name)
		case latest.Plan != record.Promotion.Plan && 0 < latest.Generation && latest.Generation < record.Generation:
			// The lineage record has missed this promotion. Without that proof, the backup counts as the older one.
		default:
			omitted = append(omitted, name)
		}
	}
	for _, name := range omitted { // one at a time, because the documents are not safe for concurrent use
		// The table was readable, and it only shrinks, so this cannot fail.
		_ = rows(saved).Update(ctx, []string{name}, func(string, Record, bool) (Record, bool) { return Record{}, false })
	}

	s.writing.Lock()
	defer s.writing.Unlock()
	if err = write(); err != nil {
		return err
	}
	err = s.rows.Update(ctx, current, func(name string, stored Record, _ bool) (Record, bool) {
		if stored.Generation >= records[name].Generation {
			return stored, true
		}
		return records[name], true
	})
	if err != nil {
		return err
	}
	return s.Load(ctx)
}

// Read returns the stored states of some source topics. It needs no leader.
func Read(ctx context.Context, documents offsets.DocumentStore, topics []string) (map[string]State, error) {
	records, err := rows(documents).Get(ctx, topics)
	if err != nil {
		return nil, fmt.Errorf("read the state of the topics from the checkpoint store: %w", err)
	}
	states := make(map[string]State, len(records))
	for name, record := range records {
		states[name] = record.State
	}
	return states, nil
}
