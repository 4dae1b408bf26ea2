package topicstate

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// The prefixes of the keys in the table.
const (
	keyPromoted  = "promoted/"
	keyReturned  = "returned/"
	keyUnrelated = "unrelated/"
	keyListed    = "target-listed" // a whole key
	keyRoute     = "route"         // a whole key
	keyRebuild   = "rebuild/"
)

// row is a row of the table. One field is set. The zero value deletes the row.
type row struct {
	Promoted *Promotion         `json:"promoted,omitempty"`
	Returned *boundary.Returned `json:"returned,omitempty"`
	Rebuild  *Rebuild           `json:"rebuild,omitempty"`
	Patterns Patterns           `json:"patterns,omitempty"`
	Set      bool               `json:"set,omitempty"` // for a key that needs no value
}

func table(store offsets.DocumentStore) offsets.Table[row] {
	return offsets.Table[row]{Store: store, Name: "cutovers"}
}

func (c Change) rows() map[string]row {
	rows := map[string]row{}
	for name, record := range c.Promoted {
		rows[keyPromoted+name] = row{Promoted: record}
	}
	for name, returned := range c.Returned {
		rows[keyReturned+name] = row{Returned: returned}
	}
	for name := range c.Unrelated {
		rows[keyUnrelated+name] = row{Set: true}
	}
	if c.TargetListed {
		rows[keyListed] = row{Set: true}
	}
	for name, rebuild := range c.Rebuilds {
		rows[keyRebuild+name] = row{Rebuild: rebuild}
	}
	if c.Patterns != "" {
		rows[keyRoute] = row{Patterns: c.Patterns}
	}
	return rows
}

// Store holds the promotions of one direction during one term of leadership. It is safe for concurrent use.
type Store struct {
	table   offsets.Table[row]
	leading func() bool

	writing sync.Mutex // serializes the changes
	state   atomic.Pointer[State]
}

// NewStore returns a Store that accepts changes while leading returns true. Call Load before the other methods.
func NewStore(documents offsets.DocumentStore, direction route.Route, leading func() bool) *Store {
	s := &Store{table: table(documents), leading: leading}
	s.state.Store(&State{Patterns: defaultPatterns(direction)})
	return s
}

// State returns the current state. It does no I/O.
func (s *Store) State() *State { return s.state.Load() }

// Load reads the stored rows.
func (s *Store) Load(ctx context.Context) error {
	return s.loadOver(ctx, &State{Patterns: s.State().Patterns})
}

// loadOver replaces the state with base and the stored rows.
func (s *Store) loadOver(ctx context.Context, base *State) error {
	rows, err := s.table.Load(ctx)
	if err != nil {
		return err
	}

	change := Change{
		Promoted:     map[string]*Promotion{},
		Returned:     map[string]*boundary.Returned{},
		Patterns:     rows[keyRoute].Patterns,
		Unrelated:    map[string]bool{},
		TargetListed: rows[keyListed].Set,
		Rebuilds:     map[string]*Rebuild{},
	}
	for key, r := range rows {
		if name, found := strings.CutPrefix(key, keyPromoted); found && r.Promoted != nil {
			change.Promoted[name] = r.Promoted
		} else if name, found := strings.CutPrefix(key, keyReturned); found {
			change.Returned[name] = r.Returned
		} else if name, found := strings.CutPrefix(key, keyUnrelated); found {
			change.Unrelated[name] = true
		} else if name, found := strings.CutPrefix(key, keyRebuild); found {
			change.Rebuilds[name] = r.Rebuild
		}
	}
	for p, cut := range Partitions(change.Promoted) {
		if !change.Promoted[p.Topic].Settled() { // the source may have grown while there was no leader
			cut.Measured = false
		}
	}
	s.state.Store(base.with(change))
	return nil
}

// Update calls decide with the current state, and stores the change that it returns. No other change happens in between.
func (s *Store) Update(ctx context.Context, decide func(*State) (Change, error)) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	if !s.leading() {
		return route.ErrNotLeader
	}
	change, err := decide(s.State())
	rows := change.rows()
	if err != nil || len(rows) == 0 {
		return err
	}

	err = s.table.Update(ctx, slices.Collect(maps.Keys(rows)), func(key string, _ row, _ bool) (row, bool) {
		return rows[key], rows[key] != row{}
	})
	if err != nil {
		return fmt.Errorf("store the state of the cutover: %w", err)
	}
	s.state.Store(s.State().with(change))
	return nil
}

// Put stores a change that does not depend on concurrent changes.
func (s *Store) Put(ctx context.Context, change Change) error {
	return s.Update(ctx, func(*State) (Change, error) { return change, nil })
}

// Restore removes the outdated promotions from the documents of a backup, calls write to store the documents, and
// reloads the state. listed holds the promotions of the lineage records, which outlast the state.
//
// A promotion that has ended or was replaced is omitted, because a failback from its offsets would duplicate records.
// A promotion that is still current is added even to an existing document, which a truncation may have left.
func (s *Store) Restore(
	ctx context.Context, saved offsets.Documents, listed map[string]lineage.Promotion, write func() error,
) error {
	rows, err := table(saved).Load(ctx)
	if err != nil {
		return err
	}
	var omitted, current []string
	for key, r := range rows {
		switch latest := listed[strings.TrimPrefix(key, keyPromoted)]; {
		case r.Promoted == nil || latest.Plan == "" || latest.Plan < r.Promoted.Plan:
		case latest.Ended || latest.Plan > r.Promoted.Plan:
			omitted = append(omitted, key)
		default:
			current = append(current, key)
		}
	}
	for _, key := range omitted { // one at a time, because the documents are not safe for concurrent use
		// The table was readable, and it only shrinks, so this cannot fail.
		_ = table(saved).Update(ctx, []string{key}, func(string, row, bool) (row, bool) { return row{}, false })
	}

	s.writing.Lock()
	defer s.writing.Unlock()
	if err = write(); err != nil {
		return err
	}
	err = s.table.Update(ctx, current, func(key string, old row, _ bool) (row, bool) { return cmp.Or(old, rows[key]), true })
	if err != nil {
		return err
	}
	return s.loadOver(ctx, s.State())
}

// Read returns the stored state of a direction. It needs no leader.
func Read(ctx context.Context, documents offsets.DocumentStore, direction route.Route) (*State, error) {
	store := NewStore(documents, direction, func() bool { return false })
	if err := store.Load(ctx); err != nil {
		return nil, fmt.Errorf("read the promoted topics of route %s: %w", direction.ID(), err)
	}
	return store.State(), nil
}

// PromotedTopics is the result of Promoted.
type PromotedTopics struct {
	Topics map[string]bool // those of the requested topics that have been promoted one by one
	whole  bool
}

// Covers reports whether a topic is promoted, by its name or with the patterns of the whole route.
func (p PromotedTopics) Covers(topic string) bool { return p.whole || p.Topics[topic] }

// Promoted returns which of the given source topics a direction has promoted. It reads the store, so it needs no leader.
func Promoted(
	ctx context.Context, store offsets.DocumentStore, direction route.Route, topics []string,
) (PromotedTopics, error) {
	keys := []string{keyRoute}
	for _, name := range topics {
		keys = append(keys, keyPromoted+name)
	}
	rows, err := table(store).Get(ctx, keys)
	if err != nil {
		return PromotedTopics{}, fmt.Errorf("read the promoted topics from the checkpoint store: %w", err)
	}
	promoted := PromotedTopics{map[string]bool{}, cmp.Or(rows[keyRoute].Patterns, defaultPatterns(direction)) != PatternsHere}
	for key := range rows {
		if name, ok := strings.CutPrefix(key, keyPromoted); ok {
			promoted.Topics[name] = true
		}
	}
	return promoted, nil
}
