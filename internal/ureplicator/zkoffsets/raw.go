package zkoffsets

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"strconv"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
	"github.com/causeway-mirror/causeway/offsets"
)

// Config.Timeout applies to each znode in this file, and not to the whole store, which can be large and far away.

// ReadRaw implements offsets.RawStore. It omits the plain offsets, which have uReplicator's format.
func (s *Store) ReadRaw(ctx context.Context) (offsets.Raw, error) {
	raw := offsets.NewRaw()
	if err := s.read(ctx, "list checkpoints", s.sync); err != nil {
		return raw, err
	}
	parts, err := s.checkpointPartitions(ctx)
	if err != nil {
		return raw, err
	}
	names, err := s.children(ctx, s.paths.documents())
	if err != nil {
		return raw, err
	}

	var paths []string
	for _, p := range parts {
		paths = append(paths, s.paths.checkpointPath(p))
	}
	for _, name := range names {
		paths = append(paths, s.paths.document(name))
	}
	nodes := make([]node, len(paths))
	err = s.session.Each(ctx, len(paths), func(ctx context.Context, i int) error {
		return s.read(ctx, "read "+paths[i], func(ctx context.Context) (err error) {
			nodes[i], err = s.get(ctx, paths[i])
			return err
		})
	})
	if err != nil {
		return raw, err
	}

	for i, read := range nodes {
		switch {
		case read.data == nil:
		case i < len(parts):
			raw.Checkpoints[parts[i]] = read.data
		default:
			raw.Documents[names[i-len(parts)]] = read.data
		}
	}
	return raw, nil
}

// checkpointPartitions lists the partitions that have a checkpoint znode.
func (s *Store) checkpointPartitions(ctx context.Context) ([]route.Partition, error) {
	topics, err := s.children(ctx, s.paths.causeway())
	if err != nil {
		return nil, err
	}
	byTopic := make([][]route.Partition, len(topics))
	err = s.session.Each(ctx, len(topics), func(ctx context.Context, i int) error {
		names, err := s.children(ctx, s.paths.topic(topics[i]))
		for _, name := range names {
			if n, err := strconv.ParseInt(name, 10, 32); err == nil {
				byTopic[i] = append(byTopic[i], route.Partition{Topic: topics[i], Partition: int32(n)})
			}
		}
		return err
	})
	return slices.Concat(byTopic...), err
}

func (s *Store) children(ctx context.Context, path string) (names []string, err error) {
	err = s.read(ctx, "list "+path, func(ctx context.Context) (err error) {
		names, err = s.session.ChildrenIfExists(ctx, path)
		return err
	})
	return names, err
}

// SwapRaw implements offsets.RawStore. If the response to a successful write is lost, it returns offsets.ErrConflict.
func (s *Store) SwapRaw(ctx context.Context, old, next offsets.Raw) error {
	defer s.cache.forget(slices.Collect(maps.Keys(next.Checkpoints))...)
	expected := s.byPath(old)
	wanted := s.byPath(next)
	paths := slices.Collect(maps.Keys(wanted))
	return s.session.Each(ctx, len(paths), func(ctx context.Context, i int) error {
		return s.retry(ctx, "write "+paths[i], func(ctx context.Context) error {
			return s.swap(ctx, paths[i], expected[paths[i]], wanted[paths[i]])
		})
	})
}

func (s *Store) byPath(raw offsets.Raw) map[string][]byte {
	values := map[string][]byte{}
	for name, text := range raw.Documents {
		values[s.paths.document(name)] = text
	}
	for p, text := range raw.Checkpoints {
		values[s.paths.checkpointPath(p)] = text
	}
	return values
}

// swap replaces the content of a document or of an existing checkpoint, if it is still old. A nil text deletes the znode.
func (s *Store) swap(ctx context.Context, path string, old, next []byte) error {
	stored, err := s.get(ctx, path)
	if err != nil {
		return err
	}
	if !bytes.Equal(stored.data, old) {
		return offsets.ErrConflict
	}
	if err = s.makeParents(ctx, s.paths.documents()); err != nil {
		return err
	}

	op := replace(stored.version, path, next)
	if next == nil {
		op = zkconn.DeleteOp(path, stored.version)
	}
	err = s.session.Multi(ctx, op)
	if isConflict(err) {
		s.parents.Clear() // a parent znode may have been deleted
		return offsets.ErrConflict
	}
	return err
}
