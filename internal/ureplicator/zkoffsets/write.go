package zkoffsets

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
	"github.com/causeway-mirror/causeway/offsets"
)

const (
	// The size limits of one transaction. ZooKeeper rejects requests of about 1 MiB or more.
	maxPartitions = 100
	maxBytes      = 256 << 10
	// maxRounds is how many times a write is attempted without delay after version conflicts, before the store backs
	// off.
	maxRounds = 4
	// maxInFlight is the maximum number of concurrent transactions.
	maxInFlight = 32
)

// change is a request to store one checkpoint.
type change struct {
	next   offsets.Checkpoint
	decide func(now *offsets.Checkpoint) (offsets.Checkpoint, error) // returns the checkpoint to store, or an error
	done   bool                                                      // the checkpoint was stored, or was rejected with err
	err    error

	replacesMissing bool // see offsets.BeginRequest
}

// write is a checkpoint update that has passed validation. It holds the stored state and the checkpoint that replaces
// it.
type write struct {
	change *change
	now    entry
	next   offsets.Checkpoint
	text   []byte // the new checkpoint as JSON
}

// apply stores the requested checkpoints. If it returns nil, each checkpoint was either stored or rejected with its own
// error. If it returns an error, the checkpoints that are not marked as done may or may not have been stored.
func (s *Store) apply(ctx context.Context, op string, changes []*change) error {
	return s.retry(ctx, op, func(ctx context.Context) error {
		for range maxRounds {
			todo := pending(changes)
			if len(todo) == 0 {
				return nil
			}
			writes, err := s.decide(ctx, todo)
			if err != nil {
				return err
			}
			if err := s.write(ctx, writes); err != nil {
				return err
			}
		}
		return errContended
	})
}

// pending returns the first unfinished checkpoint update of each partition. A second update for the same partition is
// sent later, because it depends on the result of the first.
func pending(changes []*change) []*change {
	var todo []*change
	seen := map[route.Partition]bool{}
	for _, c := range changes {
		if !c.done && !seen[c.next.Partition] {
			seen[c.next.Partition] = true
			todo = append(todo, c)
		}
	}
	return todo
}

// decide validates each checkpoint update against the stored state and returns the required writes. A write may be
// based on cached state, because the write checks the znode versions. An update is rejected only after the state has
// been read again from ZooKeeper.
func (s *Store) decide(ctx context.Context, todo []*change) ([]write, error) {
	entries, err := s.current(ctx, todo)
	if err != nil {
		return nil, err
	}
	var writes []write
	for _, pending := range todo {
		now := entries[pending.next.Partition]
		next := pending.next
		err := now.err
		if err == nil || pending.replacesMissing && errors.Is(err, offsets.ErrMissing) {
			next, err = pending.decide(now.checkpoint)
		}

		switch {
		case err != nil && now.cached:
			s.cache.forget(pending.next.Partition) // the next attempt reads this partition from ZooKeeper
		case err != nil:
			pending.done = true
			pending.err = err
		// An unchanged checkpoint without a producer ID is written if it was compared only with the cache. Its commit
		// renews a lease, and only the write shows that no other worker has replaced the checkpoint.
		case now.checkpoint != nil && now.checkpoint.Equal(next) && (next.HasProducerID() || !now.cached):
			pending.done = true
		default:
			text, err := json.Marshal(next)
			if err != nil {
				return nil, err
			}
			writes = append(writes, write{change: pending, now: now, next: next, text: text})
		}
	}
	return writes, nil
}

// current returns the stored state of each partition, from the cache if possible and otherwise from ZooKeeper.
func (s *Store) current(ctx context.Context, todo []*change) (map[route.Partition]entry, error) {
	entries := make(map[route.Partition]entry, len(todo))
	var unknown []route.Partition
	for _, c := range todo {
		if e, ok := s.cache.get(c.next.Partition); ok {
			entries[c.next.Partition] = e
		} else {
			unknown = append(unknown, c.next.Partition)
		}
	}

	if len(unknown) == 0 {
		return entries, nil
	}
	read, err := s.fetch(ctx, unknown)
	if err != nil {
		return nil, err
	}
	maps.Copy(entries, read)
	return entries, nil
}

// write sends transactions concurrently. Transactions that update the same topic znode are sent sequentially. The
// checkpoint updates of a successful transaction are marked as done. The other updates are validated again in the next
// attempt.
func (s *Store) write(ctx context.Context, writes []write) error {
	var plain []write
	topics := map[string][]write{}
	for _, w := range writes {
		if w.changesTopic() {
			topics[w.next.Partition.Topic] = append(topics[w.next.Partition.Topic], w)
		} else {
			plain = append(plain, w)
		}
	}

	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(maxInFlight)
	for _, batch := range chunks(plain) {
		g.Go(func() error { return s.transact(ctx, nil, batch) })
	}
	for topic, all := range topics {
		g.Go(func() error { return s.writeTopic(ctx, topic, all) })
	}
	return g.Wait()
}

// changesTopic reports whether the write must also update the topic's znode, which holds the topic ID and the list of
// partitions with a checkpoint.
func (w *write) changesTopic() bool {
	return w.now.checkpointVersion == absent || w.now.checkpoint == nil ||
		w.now.checkpoint.SourceTopicID != w.next.SourceTopicID
}

func chunks(writes []write) [][]write {
	var all [][]write
	bytes := 0
	for _, w := range writes {
		bytes += len(w.text)
		if last := len(all) - 1; last >= 0 && len(all[last]) < maxPartitions && bytes <= maxBytes {
			all[last] = append(all[last], w)
		} else {
			all = append(all, []write{w})
			bytes = len(w.text)
		}
	}
	return all
}

func (s *Store) writeTopic(ctx context.Context, topic string, writes []write) error {
	if err := s.makeParents(ctx, s.paths.offsetsOf(topic), s.paths.causeway()); err != nil {
		return err
	}
	for _, batch := range chunks(writes) {
		stored, err := s.readTopic(ctx, topic)
		if err != nil {
			return err
		}
		if stored.err != nil {
			for _, w := range batch {
				w.change.done = true
				w.change.err = stored.err
			}
			continue
		}

		numbers := make([]int32, len(batch))
		for i, w := range batch {
			numbers[i] = w.next.Partition.Partition
		}
		text, err := json.Marshal(stored.record.with(batch[0].next.SourceTopicID, numbers))
		if err != nil {
			return err
		}
		if err := s.transact(ctx, []zkconn.Op{replace(stored.version, s.paths.topic(topic), text)}, batch); err != nil {
			return err
		}
	}
	return nil
}

// transact stores a batch of checkpoints and the extra operations in one transaction. After a version conflict,
// transact returns no error and evicts the whole batch from the cache. If one cached checkpoint is stale, the others in
// the batch are usually stale too.
func (s *Store) transact(ctx context.Context, extra []zkconn.Op, batch []write) error {
	ops := slices.Clone(extra) // the extra operations come first, because they may create the parent znode
	for _, w := range batch {
		ops = append(ops, s.operations(w)...)
	}
	err := s.session.Multi(ctx, ops...)
	if err == nil {
		s.markStored(batch)
		return nil
	}

	for _, w := range batch {
		s.cache.forget(w.next.Partition)
	}
	if errors.Is(err, zkconn.ErrDenied) {
		return s.transactDenied(ctx, extra, batch, err)
	}
	if !isConflict(err) {
		return fmt.Errorf("write checkpoints of %s and %d other partitions: %w",
			batch[0].next.Partition, len(batch)-1, err)
	}
	s.parents.Clear() // a parent znode may have been deleted
	return nil
}

// transactDenied handles a transaction that an ACL rejected. It retries the writes of the batch individually, so that
// only the affected partitions fail. If the batch has a single write or also updates the topic's znode, all its writes
// fail without a retry.
func (s *Store) transactDenied(ctx context.Context, extra []zkconn.Op, batch []write, cause error) error {
	if extra == nil && len(batch) > 1 {
		for i := range batch {
			if err := s.transact(ctx, nil, batch[i:i+1]); err != nil {
				return err
			}
		}
		return nil
	}

	for _, w := range batch {
		e, err := denied(s.paths.offsetPath(w.next.Partition), cause)
		if err != nil {
			return err
		}
		w.change.done = true
		w.change.err = e.err
		s.denied.set(cause, errorLifetime*s.cfg.Timeout)
	}
	return nil
}

// operations returns the operations for the two znodes of a partition. An unchanged offset znode gets a version check,
// so that a concurrent write by another program is still detected.
func (s *Store) operations(w write) []zkconn.Op {
	plain := s.paths.offsetPath(w.next.Partition)
	value := replace(w.now.offsetVersion, plain, formatOffset(w.next.SourceOffset))
	if w.now.offsetVersion != absent && w.now.offset == w.next.SourceOffset {
		value = zkconn.CheckOp(plain, w.now.offsetVersion)
	}
	return []zkconn.Op{value, replace(w.now.checkpointVersion, s.paths.checkpointPath(w.next.Partition), w.text)}
}

// replace returns an operation that creates a znode, or updates it if it still has the given version.
func replace(version int32, path string, data []byte) zkconn.Op {
	if version == absent {
		return zkconn.CreateOp(path, data)
	}
	return zkconn.SetOp(path, data, version)
}

// markStored marks the checkpoint updates of a successful transaction as done and caches their new state.
func (s *Store) markStored(batch []write) {
	entries := make(map[route.Partition]entry, len(batch))
	for _, w := range batch {
		w.change.done = true
		e := entry{
			checkpoint:        &w.next,
			offset:            w.next.SourceOffset,
			offsetVersion:     w.now.offsetVersion,
			checkpointVersion: w.now.checkpointVersion + 1,
		}
		if w.now.offsetVersion == absent || w.now.offset != w.next.SourceOffset {
			e.offsetVersion++
		}
		entries[w.next.Partition] = e
	}
	s.cache.put(entries)
}

// isConflict reports whether a write failed because a znode was changed, deleted or created by another client.
func isConflict(err error) bool {
	return errors.Is(err, zkconn.ErrBadVersion) || errors.Is(err, zkconn.ErrNotFound) || errors.Is(err, zkconn.ErrExists)
}

// makeParents creates empty znodes and their ancestors if they do not exist. It never creates the chroot.
func (s *Store) makeParents(ctx context.Context, paths ...string) error {
	for _, path := range paths {
		if err := s.makeParent(ctx, path); err != nil {
			return err
		}
	}
	return nil
}

func (s *Store) makeParent(ctx context.Context, path string) error {
	if _, exists := s.parents.Load(path); exists || path == s.root {
		return nil
	}
	if err := s.makeParent(ctx, path[:strings.LastIndexByte(path, '/')]); err != nil {
		return err
	}
	err := s.session.ExistsIfDenied(ctx, path, s.session.Create(ctx, path, nil))
	if errors.Is(err, zkconn.ErrNotFound) && path[:strings.LastIndexByte(path, '/')] == s.root {
		return s.noRoot()
	}
	if err != nil && !errors.Is(err, zkconn.ErrExists) {
		return err
	}
	s.parents.Store(path, true)
	return nil
}
