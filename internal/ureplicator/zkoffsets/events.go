package zkoffsets

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/causeway-mirror/causeway/offsets"
)

// eventPrefix is the name prefix of event znodes. ZooKeeper appends a ten-digit sequence number.
const eventPrefix = "event-"

// SaveEvent appends an event and deletes the oldest event beyond offsets.MaxEvents. If a response is lost, the event
// may be stored twice.
func (s *Store) SaveEvent(ctx context.Context, event []byte) error {
	if !json.Valid(event) {
		return errors.New("save event: invalid JSON")
	}
	return s.retry(ctx, "save event", func(ctx context.Context) error {
		if err := s.makeParents(ctx, s.paths.events()); err != nil {
			return err
		}
		path, err := s.session.CreateSequential(ctx, s.paths.events()+"/"+eventPrefix, event)
		if isConflict(err) {
			s.parents.Clear() // a parent znode was deleted
		}
		if err != nil {
			return err
		}
		s.trim(ctx, path)
		return nil
	})
}

// trim deletes the oldest events when there are more than offsets.MaxEvents. If a deletion fails, readers ignore the
// excess events, and the next process deletes them the first time it calls trim.
func (s *Store) trim(ctx context.Context, newest string) {
	n, err := strconv.Atoi(newest[strings.LastIndexByte(newest, '-')+1:])
	if err != nil || n < offsets.MaxEvents {
		return
	}
	drop := []string{fmt.Sprintf("%s%010d", eventPrefix, n-offsets.MaxEvents)}
	s.trimmed.Do(func() {
		if names, err := s.eventNames(ctx); err == nil && len(names) > offsets.MaxEvents {
			drop = names[:len(names)-offsets.MaxEvents]
		}
	})
	for _, name := range drop {
		if err := s.session.DeleteIfExists(ctx, s.paths.events()+"/"+name); err != nil {
			s.log.Debug("failed to delete old event", "name", name, "error", err)
			return
		}
	}
}

// eventNames returns the names of the event znodes, oldest first.
func (s *Store) eventNames(ctx context.Context) ([]string, error) {
	names, err := s.session.ChildrenIfExists(ctx, s.paths.events())
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, eventPrefix) })
	return names, err
}

// Events returns all stored events, oldest first.
func (s *Store) Events(ctx context.Context) ([][]byte, error) {
	found, _, err := s.EventsAfter(ctx, "")
	return found, err
}

// EventsAfter returns the events that were appended after a cursor, oldest first, and the cursor for the next call. An
// empty cursor returns all events. Polling does not read earlier events again.
func (s *Store) EventsAfter(ctx context.Context, cursor string) (found [][]byte, next string, err error) {
	err = s.read(ctx, "load events", func(ctx context.Context) error {
		found = nil
		next = cursor
		if err := s.sync(ctx); err != nil {
			return err
		}
		names, err := s.eventNames(ctx)
		if err != nil {
			return err
		}

		names = names[max(0, len(names)-offsets.MaxEvents):]
		first, known := slices.BinarySearch(names, cursor)
		switch {
		case known:
			first++
		case first == len(names):
			first = 0 // the parent znode was recreated, so the sequence numbers restarted at 0
		}

		names = names[first:]
		nodes := make([]node, len(names))
		err = s.session.Each(ctx, len(names), func(ctx context.Context, i int) (err error) {
			nodes[i], err = s.get(ctx, s.paths.events()+"/"+names[i])
			return err
		})
		if err != nil {
			return err
		}

		for i, n := range nodes {
			if n.version != absent {
				found = append(found, n.data)
			}
			next = names[i]
		}
		return nil
	})
	return found, next, err
}
