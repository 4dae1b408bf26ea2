package zkoffsets

import (
	"context"
	"encoding/json"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/offsets"
)

// Route reads the route's state.
func (s *Store) Route(ctx context.Context) (offsets.Route, error) {
	r := offsets.NoRoute()
	err := s.read(ctx, "load route", func(ctx context.Context) (err error) {
		r, _, err = s.readRoute(ctx)
		return err
	})
	return r, err
}

// SaveRoute stores the route's state and increments its version. It returns offsets.ErrConflict if another writer
// changed the state first.
func (s *Store) SaveRoute(ctx context.Context, r offsets.Route) error {
	return s.retry(ctx, "save route", func(ctx context.Context) error {
		for range maxRounds {
			stored, err := s.saveRoute(ctx, r)
			if err != nil || stored {
				return err
			}
		}
		return errContended
	})
}

// saveRoute makes one attempt to store the route's state. It returns false if another writer changed the znode first.
func (s *Store) saveRoute(ctx context.Context, r offsets.Route) (bool, error) {
	now, version, err := s.readRoute(ctx)
	if err != nil {
		return false, err
	}
	next, err := offsets.ReplaceRoute(now, r)
	if err != nil {
		return false, err
	}
	if next.Version == now.Version { // an earlier attempt succeeded, but its response was lost
		return true, nil
	}

	text, err := json.Marshal(next)
	if err != nil {
		return false, err
	}
	if err := s.makeParents(ctx, s.paths.group); err != nil {
		return false, err
	}

	err = s.session.Multi(ctx, replace(version, s.paths.causeway(), text))
	if isConflict(err) {
		s.parents.Clear()
		return false, nil
	}
	return err == nil, err
}

// readRoute returns the route and the version of its znode. The znode is empty if it was created only as the parent of
// the topic znodes.
func (s *Store) readRoute(ctx context.Context) (offsets.Route, int32, error) {
	r := offsets.NoRoute()
	if err := s.sync(ctx); err != nil {
		return r, absent, err
	}
	n, err := s.get(ctx, s.paths.causeway())
	if err != nil || len(n.data) == 0 {
		return r, n.version, err
	}
	if err := json.Unmarshal(n.data, &r); err != nil {
		return offsets.NoRoute(), n.version, fmt.Errorf("route: %w", corrupt(s.paths.causeway(), n.data, err))
	}
	return r, n.version, nil
}

// LoadDocuments implements offsets.DocumentStore.
func (s *Store) LoadDocuments(ctx context.Context, names ...string) (offsets.Documents, error) {
	var nodes []node
	err := s.read(ctx, "load documents", func(ctx context.Context) (err error) {
		nodes, err = s.readDocuments(ctx, names...)
		return err
	})
	if err != nil {
		return nil, err
	}

	found := offsets.Documents{}
	for i, name := range names {
		if nodes[i].data != nil {
			found[name] = nodes[i].data
		}
	}
	return found, nil
}

// SwapDocument implements offsets.DocumentStore. If the response to a successful write is lost, it returns
// offsets.ErrConflict.
func (s *Store) SwapDocument(ctx context.Context, name string, old, next []byte) error {
	return s.retry(ctx, "save document "+name, func(ctx context.Context) error {
		if err := s.sync(ctx); err != nil {
			return err
		}
		return s.swap(ctx, s.paths.document(name), old, next)
	})
}

// readDocuments returns the znodes of some documents, in the order of their names.
func (s *Store) readDocuments(ctx context.Context, names ...string) ([]node, error) {
	if err := s.sync(ctx); err != nil {
		return nil, err
	}
	nodes := make([]node, len(names))
	var reads errgroup.Group
	for i, name := range names {
		reads.Go(func() (err error) {
			nodes[i], err = s.get(ctx, s.paths.document(name))
			return err
		})
	}
	return nodes, reads.Wait()
}
