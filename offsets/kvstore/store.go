package kvstore

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// Store is an offsets.Store for one route. It is safe for concurrent use.
type Store struct {
	state   kv.Store
	name    string
	prefix  string
	decoded decodedCheckpoints
}

var _ offsets.Store = (*Store)(nil)

// New returns the store of the route with the given name. The caller remains responsible for closing state.
func New(state kv.Store, routeName string) *Store {
	return &Store{state: state, name: routeName, prefix: "offsets/" + routeName + "/"}
}

// Routes lists the routes that have checkpoints in state, sorted.
func Routes(ctx context.Context, state kv.Store) (names []string, err error) {
	keys, err := state.Keys(ctx, "offsets/")
	for _, key := range keys {
		if name, rest, _ := strings.Cut(key, "/"); strings.HasPrefix(rest, "checkpoints/") {
			names = append(names, name)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(names))), err
}

// Close does nothing, because the kv.Store is shared.
func (*Store) Close() error { return nil }

// LastError returns the reason why the store is unusable at the moment, or nil.
func (s *Store) LastError() error { return s.classify(s.state.Problem()) }

// Conditions returns the route's problems that leave the store usable.
func (s *Store) Conditions() []status.Condition { return s.state.Conditions(s.name) }

// classify adds the matching error of package offsets to an error of the kv.Store. Damage makes the whole store
// unavailable. offsets.ErrCorrupt would describe single checkpoints, and would make running partitions halt.
func (s *Store) classify(err error) error {
	switch {
	case errors.Is(err, kv.ErrUnavailable), errors.Is(err, kv.ErrDamaged):
		return fmt.Errorf("%w: %w", offsets.ErrUnavailable, err)
	case errors.Is(err, kv.ErrRejected):
		return fmt.Errorf("%w: %w", offsets.ErrRejected, err)
	case errors.Is(err, kv.ErrWriteFailed):
		return &offsets.StorageError{Op: "store checkpoints", Path: s.state.String(), Err: err}
	}
	return err
}

func (s *Store) checkpointKey(p route.Partition) string {
	return s.prefix + "checkpoints/" + p.Topic + "/" + strconv.Itoa(int(p.Partition))
}

// decode parses a stored JSON value.
func (s *Store) decode(key string, value []byte, into any) error {
	var err error
	if own, ok := into.(json.Unmarshaler); ok {
		err = own.UnmarshalJSON(value) // json.Unmarshal would scan the text two more times
	} else {
		err = format.Decode(value, into)
	}
	if err != nil {
		return fmt.Errorf("key %s of %s: %w", key, s.state, offsets.Unreadable(err))
	}
	return nil
}

// Load implements offsets.Store. If some checkpoints are unreadable, it returns the others together with an error.
func (s *Store) Load(ctx context.Context, parts []route.Partition) (map[route.Partition]offsets.Checkpoint, error) {
	return offsets.LoadCopies(ctx, s, parts)
}

// View implements offsets.Viewer.
func (s *Store) View(ctx context.Context, parts []route.Partition) (map[route.Partition]*offsets.Checkpoint, error) {
	keys := make([]string, len(parts))
	for i, p := range parts {
		keys[i] = s.checkpointKey(p)
	}
	entries, err := s.state.Get(ctx, keys...)
	if err != nil {
		return nil, s.classify(err)
	}

	found := make(map[route.Partition]*offsets.Checkpoint, len(entries))
	var errs []error
	for i, p := range parts {
		entry, ok := entries[keys[i]]
		if !ok {
			continue
		}
		checkpoint, err := s.decodeCheckpoint(p, entry.Value)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		found[p] = checkpoint
	}
	return found, errors.Join(errs...)
}

// decodeCheckpoint parses the stored checkpoint of a partition. The caller must not change the result.
func (s *Store) decodeCheckpoint(p route.Partition, text []byte) (*offsets.Checkpoint, error) {
	if known := s.decoded.get(p, text); known != nil {
		return known, nil
	}
	checkpoint := &offsets.Checkpoint{}
	if err := s.decode(s.checkpointKey(p), text, checkpoint); err != nil {
		return nil, err
	}
	s.decoded.put(p, text, checkpoint)
	return checkpoint, nil
}

// write stores checkpoints, each after its own compare-and-set. The function decide receives the index of a checkpoint
// and the stored checkpoint, or nil. It returns the checkpoint to store or the reason for a rejection.
func (s *Store) write(
	ctx context.Context, all []offsets.Checkpoint, decide func(int, *offsets.Checkpoint) (offsets.Checkpoint, error),
) error {
	var errs []error
	byKey := make(map[string][]int, len(all))
	for i, c := range all {
		errs = append(errs, c.Validate())
		key := s.checkpointKey(c.Partition)
		byKey[key] = append(byKey[key], i)
	}

	if err := errors.Join(errs...); err != nil || len(all) == 0 {
		return err
	}
	reasons := make([]error, len(all))
	err := s.state.Update(ctx, slices.Collect(maps.Keys(byKey)), func(key string, old []byte) ([]byte, error) {
		partition := all[byKey[key][0]].Partition
		var stored *offsets.Checkpoint
		if old != nil {
			var err error
			if stored, err = s.decodeCheckpoint(partition, old); err != nil {
				return nil, err
			}
		}
		changed := false
		for _, i := range byKey[key] {
			var next offsets.Checkpoint
			if next, reasons[i] = decide(i, stored); reasons[i] == nil {
				stored = &next
				changed = true
			}
		}
		if !changed {
			return old, nil
		}
		s.decoded.forget(partition)
		return stored.MarshalJSON() // json.Marshal would scan and copy the text again
	})
	if err != nil {
		return s.classify(err)
	}

	var rejected []offsets.Rejection
	for i, reason := range reasons {
		if reason != nil {
			rejected = append(rejected, offsets.Rejection{Checkpoint: all[i], Reason: reason.Error()})
		}
	}

	if len(rejected) > 0 {
		return &offsets.ConflictError{Rejected: rejected}
	}
	return nil
}

// Save implements offsets.Store.
func (s *Store) Save(ctx context.Context, checkpoints []offsets.Checkpoint) error {
	return s.write(ctx, checkpoints, func(i int, stored *offsets.Checkpoint) (offsets.Checkpoint, error) {
		return offsets.Advance(stored, checkpoints[i])
	})
}

// Begin implements offsets.Store.
func (s *Store) Begin(ctx context.Context, old *offsets.Checkpoint, next offsets.Checkpoint) error {
	return s.BeginAll(ctx, []offsets.BeginRequest{{Old: old, Next: next}})
}

// BeginAll implements offsets.Store.
func (s *Store) BeginAll(ctx context.Context, all []offsets.BeginRequest) error {
	next := make([]offsets.Checkpoint, len(all))
	for i, request := range all {
		next[i] = request.Next
	}
	return s.write(ctx, next, func(i int, stored *offsets.Checkpoint) (offsets.Checkpoint, error) {
		return next[i], offsets.Replace(stored, all[i].Old, next[i])
	})
}

func (s *Store) decodeRoute(value []byte) (offsets.Route, error) {
	r := offsets.NoRoute()
	if value == nil {
		return r, nil
	}
	err := s.decode(s.prefix+"route", value, &r)
	return r, err
}

// Route implements offsets.Store.
func (s *Store) Route(ctx context.Context) (offsets.Route, error) {
	entries, err := s.state.Get(ctx, s.prefix+"route")
	if err != nil {
		return offsets.NoRoute(), s.classify(err)
	}
	return s.decodeRoute(entries[s.prefix+"route"].Value)
}

// SaveRoute implements offsets.Store.
func (s *Store) SaveRoute(ctx context.Context, r offsets.Route) error {
	return s.classify(s.state.Update(ctx, []string{s.prefix + "route"}, func(_ string, old []byte) ([]byte, error) {
		now, err := s.decodeRoute(old)
		if err != nil {
			return nil, err
		}
		next, err := offsets.ReplaceRoute(now, r)
		if err != nil {
			return nil, fmt.Errorf("save route: %w", err)
		}
		return json.Marshal(next)
	}))
}

func (s *Store) documentKey(name string) string { return s.prefix + "documents/" + name }

// LoadDocuments implements offsets.DocumentStore.
func (s *Store) LoadDocuments(ctx context.Context, names ...string) (offsets.Documents, error) {
	keys := make([]string, len(names))
	for i, name := range names {
		keys[i] = s.documentKey(name)
	}
	entries, err := s.state.Get(ctx, keys...)
	if err != nil {
		return nil, s.classify(err)
	}

	found := offsets.Documents{}
	for i, name := range names {
		if entry, stored := entries[keys[i]]; stored {
			found[name] = entry.Value
		}
	}
	return found, nil
}

// SwapDocument implements offsets.DocumentStore.
func (s *Store) SwapDocument(ctx context.Context, name string, old, next []byte) error {
	return s.classify(s.state.Update(ctx, []string{s.documentKey(name)}, func(_ string, now []byte) ([]byte, error) {
		if !bytes.Equal(now, old) {
			return nil, fmt.Errorf("write document %s: %w", name, offsets.ErrConflict)
		}
		return next, nil
	}))
}

// Inventory lists the contents of the store.
func (s *Store) Inventory(ctx context.Context) (all offsets.Inventory, err error) {
	keys, err := s.state.Keys(ctx, s.prefix)
	for _, key := range keys {
		switch kind, name, _ := strings.Cut(key, "/"); kind {
		case "documents":
			all.Documents = append(all.Documents, name)
		case "checkpoints":
			topic, number, _ := strings.Cut(name, "/")
			n, err := strconv.ParseInt(number, 10, 32)
			if err != nil {
				return all, fmt.Errorf("key %s of %s: %w: %w", s.prefix+key, s.state, offsets.ErrCorrupt, err)
			}
			all.Partitions = append(all.Partitions, route.Partition{Topic: topic, Partition: int32(n)})
		}
	}
	return all, s.classify(err)
}

// storedEvent is the value of an event key.
type storedEvent struct {
	Replaces int64           `json:"replaces"` // the revision of the overwritten event, or 0; it makes the value differ even if the events are equal
	Event    json.RawMessage `json:"event"`
}

// eventKeys returns the fixed set of keys that hold the events. A new event overwrites the oldest one.
func (s *Store) eventKeys() []string {
	keys := make([]string, offsets.MaxEvents)
	for i := range keys {
		keys[i] = s.prefix + "events/" + strconv.Itoa(i)
	}
	return keys
}

// SaveEvent implements offsets.Store.
func (s *Store) SaveEvent(ctx context.Context, event []byte) error {
	if !json.Valid(event) {
		return errors.New("save event: invalid JSON")
	}
	keys := s.eventKeys()
	for {
		entries, err := s.state.Get(ctx, keys...)
		if err != nil {
			return s.classify(err)
		}
		oldest := slices.MinFunc(keys, func(a, b string) int { return cmp.Compare(entries[a].Revision, entries[b].Revision) })
		err = s.state.Update(ctx, []string{oldest}, func(_ string, now []byte) ([]byte, error) {
			if !bytes.Equal(now, entries[oldest].Value) {
				return nil, offsets.ErrConflict // another process has just stored an event under this key
			}
			return fmt.Appendf(nil, `{"replaces":%d,"event":%s}`, entries[oldest].Revision, event), nil
		})
		if !errors.Is(err, offsets.ErrConflict) {
			return s.classify(err)
		}
	}
}

// Events implements offsets.EventReader.
func (s *Store) Events(ctx context.Context) ([][]byte, error) {
	events, _, err := s.EventsAfter(ctx, "")
	return events, err
}

// EventsAfter returns the events that were stored after a cursor, oldest first, and the cursor for the next call. An
// empty cursor returns all events. With another cursor, the latest events may be left for the next call, because every
// process polls every route, and a read that is certain to be current writes a record to the state topic.
func (s *Store) EventsAfter(ctx context.Context, cursor string) (events [][]byte, next string, err error) {
	after, _ := strconv.ParseInt(cursor, 10, 64) // an empty cursor is 0, which is lower than every revision
	get := s.state.Peek
	if cursor == "" {
		get = s.state.Get
	}
	entries, err := get(ctx, s.eventKeys()...)
	if err != nil {
		return nil, "", s.classify(err)
	}
	maps.DeleteFunc(entries, func(_ string, e kv.Entry) bool { return e.Revision <= after })
	byRevision := func(a, b string) int { return cmp.Compare(entries[a].Revision, entries[b].Revision) }
	for _, key := range slices.SortedFunc(maps.Keys(entries), byRevision) {
		var stored storedEvent
		if err := s.decode(key, entries[key].Value, &stored); err != nil {
			return nil, "", err
		}
		events = append(events, stored.Event)
		after = entries[key].Revision
	}
	return events, strconv.FormatInt(after, 10), nil
}
