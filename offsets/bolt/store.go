package bolt

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"

	"go.etcd.io/bbolt"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// FileName is the name of the database file in the state directory.
const FileName = "causeway.db"

// Store is an offsets.Store in a local directory. It is safe for concurrent use, and writes are serialized.
type Store struct {
	db   *bbolt.DB
	path string
}

var (
	_ offsets.Store       = (*Store)(nil)
	_ offsets.EventReader = (*Store)(nil)
)

// Load reads checkpoints in one transaction.
func (s *Store) Load(ctx context.Context, parts []route.Partition) (map[route.Partition]offsets.Checkpoint, error) {
	found := make(map[route.Partition]offsets.Checkpoint, len(parts))
	err := s.view(ctx, "load checkpoints", func(tx *bbolt.Tx) error {
		for _, p := range parts {
			c, err := readCheckpoint(tx, p)
			if err != nil {
				return err
			}
			if c != nil {
				found[p] = *c
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return found, nil
}

// Save stores, in one transaction, all checkpoints that pass the checks of offsets.Advance.
func (s *Store) Save(ctx context.Context, checkpoints []offsets.Checkpoint) error {
	var errs []error
	for _, c := range checkpoints {
		errs = append(errs, c.Validate())
	}
	if err := errors.Join(errs...); err != nil || len(checkpoints) == 0 {
		return err
	}
	var rejected []offsets.Rejection
	err := s.update(ctx, "save checkpoints", func(tx *bbolt.Tx) error {
		for _, c := range checkpoints {
			old, err := readCheckpoint(tx, c.Partition)
			if err != nil {
				return err
			}
			next, err := offsets.Advance(old, c)
			if err != nil {
				rejected = append(rejected, offsets.Rejection{Checkpoint: c, Reason: err.Error()})
				continue
			}
			if err := writeJSON(tx, checkpointsBucket(), partitionKey(c.Partition), next); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil && len(rejected) > 0 {
		return &offsets.ConflictError{Rejected: rejected}
	}
	return err
}

// Begin replaces the stored checkpoint with next if it still equals old, and otherwise returns offsets.ErrConflict.
func (s *Store) Begin(ctx context.Context, old *offsets.Checkpoint, next offsets.Checkpoint) error {
	if err := next.Validate(); err != nil {
		return err
	}
	return s.update(ctx, "write checkpoint", func(tx *bbolt.Tx) error {
		if err := begin(tx, old, next); err != nil {
			return fmt.Errorf("write checkpoint of %s: %w", next.Partition, err)
		}
		return nil
	})
}

// BeginAll applies all requests that do not conflict, in one transaction.
func (s *Store) BeginAll(ctx context.Context, all []offsets.BeginRequest) error {
	var errs []error
	for _, b := range all {
		errs = append(errs, b.Next.Validate())
	}
	if err := errors.Join(errs...); err != nil || len(all) == 0 {
		return err
	}
	var rejected []offsets.Rejection
	err := s.update(ctx, "write checkpoints", func(tx *bbolt.Tx) error {
		for _, b := range all {
			switch err := begin(tx, b.Old, b.Next); {
			case errors.Is(err, offsets.ErrConflict):
				rejected = append(rejected, offsets.Rejection{Checkpoint: b.Next, Reason: err.Error()})
			case err != nil:
				return err
			}
		}
		return nil
	})
	if err == nil && len(rejected) > 0 {
		return &offsets.ConflictError{Rejected: rejected}
	}
	return err
}

func begin(tx *bbolt.Tx, old *offsets.Checkpoint, next offsets.Checkpoint) error {
	now, err := readCheckpoint(tx, next.Partition)
	if err != nil {
		return err
	}
	if err := offsets.Replace(now, old, next); err != nil {
		return err
	}
	if now == nil {
		if err := incrementCount(tx); err != nil {
			return err
		}
	}
	return writeJSON(tx, checkpointsBucket(), partitionKey(next.Partition), next)
}

// Route reads the route's state.
func (s *Store) Route(ctx context.Context) (offsets.Route, error) {
	r := offsets.NoRoute()
	err := s.view(ctx, "load route", func(tx *bbolt.Tx) (err error) {
		r, err = readRoute(tx)
		return err
	})
	return r, err
}

// SaveRoute stores the route's state and increments its version. It returns offsets.ErrConflict if another writer
// changed the state first.
func (s *Store) SaveRoute(ctx context.Context, r offsets.Route) error {
	return s.update(ctx, "save route", func(tx *bbolt.Tx) error {
		now, err := readRoute(tx)
		if err != nil {
			return err
		}
		next, err := offsets.ReplaceRoute(now, r)
		if err != nil {
			return fmt.Errorf("save route: %w", err)
		}
		return writeJSON(tx, routeBucket(), stateKey(), next)
	})
}

// SaveEvent appends an event and deletes the oldest events beyond offsets.MaxEvents.
func (s *Store) SaveEvent(ctx context.Context, event []byte) error {
	if !json.Valid(event) {
		return errors.New("save event: invalid JSON")
	}
	return s.update(ctx, "save event", func(tx *bbolt.Tx) error {
		b := tx.Bucket(eventsBucket())
		n, err := b.NextSequence()
		if err != nil {
			return err
		}
		if err := put(b, binary.BigEndian.AppendUint64(nil, n), event); err != nil {
			return err
		}
		if n <= offsets.MaxEvents {
			return nil
		}
		oldest := binary.BigEndian.AppendUint64(nil, n-offsets.MaxEvents+1)
		c := b.Cursor()
		for key, _ := c.First(); key != nil && bytes.Compare(key, oldest) < 0; key, _ = c.First() {
			if err := c.Delete(); err != nil {
				return err
			}
		}
		return nil
	})
}

// Events returns all stored events, oldest first.
func (s *Store) Events(ctx context.Context) ([][]byte, error) {
	var events [][]byte
	err := s.view(ctx, "load events", func(tx *bbolt.Tx) error {
		return tx.Bucket(eventsBucket()).ForEach(func(key, value []byte) error {
			event, err := verifyChecksum(key, value)
			events = append(events, bytes.Clone(event))
			return err
		})
	})
	if err != nil {
		return nil, err
	}
	return events, nil
}

func readCheckpoint(tx *bbolt.Tx, p route.Partition) (*offsets.Checkpoint, error) {
	var c offsets.Checkpoint
	ok, err := readJSON(tx, checkpointsBucket(), partitionKey(p), &c)
	switch {
	case err != nil:
		return nil, fmt.Errorf("checkpoint of %s: %w", p, err)
	case !ok:
		return nil, nil //nolint:nilnil // offsets.Advance and Replace use nil for "no checkpoint"
	case c.Partition != p:
		return nil, fmt.Errorf("checkpoint of %s: %w: the entry contains the checkpoint of %s", p, offsets.ErrCorrupt, c.Partition)
	}
	return &c, nil
}

func readRoute(tx *bbolt.Tx) (offsets.Route, error) {
	r := offsets.NoRoute()
	if _, err := readJSON(tx, routeBucket(), stateKey(), &r); err != nil {
		return offsets.NoRoute(), fmt.Errorf("route: %w", err)
	}
	return r, nil
}
