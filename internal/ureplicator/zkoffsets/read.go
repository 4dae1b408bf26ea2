package zkoffsets

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
	"github.com/causeway-mirror/causeway/offsets"
)

// absent is the version of a znode that does not exist.
const absent = -1

// node is the result of reading a znode.
type node struct {
	data    []byte
	version int32 // absent if the znode does not exist
}

// entry is the stored state of one partition.
type entry struct {
	checkpoint                       *offsets.Checkpoint // nil if nothing is stored
	offset                           route.Offset        // value of the offset znode
	offsetVersion, checkpointVersion int32
	cached                           bool  // the entry came from the cache, so it may be stale
	err                              error // a *NodeError if the stored state cannot be read
}

func (s *Store) get(ctx context.Context, path string) (node, error) {
	data, stat, err := s.session.Get(ctx, path, nil)
	if errors.Is(err, zkconn.ErrNotFound) {
		return node{version: absent}, nil
	}
	return node{data, stat.Version}, err
}

// sync waits until the connected server has caught up with the ZooKeeper leader, and then checks that the chroot
// exists. Without that check, a mistyped chroot would look like an empty store.
func (s *Store) sync(ctx context.Context) error {
	if err := s.session.Sync(ctx, s.paths.group); err != nil || s.root == "" {
		return err
	}
	switch found, _, err := s.session.Exists(ctx, s.root, nil); {
	case found, errors.Is(err, zkconn.ErrDenied): // ZooKeeper denies an exists request only if the znode exists.
		s.rootMissing.Store(false)
		return nil
	case err != nil:
		return err
	}
	return s.noRoot()
}

// noRoot returns the error for a missing chroot. It also logs the error once, because callers that wait for the store
// do not report the cause.
func (s *Store) noRoot() error {
	err := fmt.Errorf("node %s: %w", s.root, errNoRoot)
	if !s.rootMissing.Swap(true) {
		s.log.Error("cannot read or write checkpoints", "zookeeper", s.cfg.Address, "error", err)
	}
	return err
}

// fetch reads the stored state of partitions from ZooKeeper and caches it. An error that affects only one partition is
// returned in that partition's entry.
func (s *Store) fetch(ctx context.Context, parts []route.Partition) (map[route.Partition]entry, error) {
	if err := s.sync(ctx); err != nil {
		return nil, err
	}
	read := make([]entry, len(parts))
	err := s.session.Each(ctx, len(parts), func(ctx context.Context, i int) (err error) {
		read[i], err = s.readPartition(ctx, parts[i])
		return err
	})
	if err != nil {
		return nil, err
	}

	entries := make(map[route.Partition]entry, len(parts))
	for i, p := range parts {
		entries[p] = read[i]
	}
	if err := s.markMissing(ctx, entries); err != nil {
		return nil, err
	}
	s.cache.put(entries)
	return entries, nil
}

// readPartition reads the offset znode and the checkpoint znode of a partition. They are written together but read one
// after the other, so a concurrent write can make their offsets appear different. If the offsets differ, readPartition
// reads both znodes again, and trusts the result only if their versions have not changed.
func (s *Store) readPartition(ctx context.Context, p route.Partition) (entry, error) {
	var before [2]int32
	for again := false; ; again = true {
		offsetNode, err := s.get(ctx, s.paths.offsetPath(p))
		if err != nil {
			return denied(s.paths.offsetPath(p), err)
		}
		checkpointNode, err := s.get(ctx, s.paths.checkpointPath(p))
		if err != nil {
			return denied(s.paths.checkpointPath(p), err)
		}
		versions := [2]int32{offsetNode.version, checkpointNode.version}
		e := s.parseEntry(p, offsetNode, checkpointNode)
		agree := e.err == nil && (e.checkpoint == nil || !e.checkpoint.Foreign)
		if agree || again && versions == before {
			return e, nil
		}
		before = versions
	}
}

// denied converts an ACL error into an entry that holds the error, so that only the affected partition fails. It
// returns any other error unchanged.
func denied(path string, err error) (entry, error) {
	if !errors.Is(err, zkconn.ErrDenied) {
		return entry{}, err
	}
	return entry{err: &NodeError{Path: path, Err: fmt.Errorf("%w: %w", offsets.ErrCorrupt, err)}}, nil
}

// parseEntry builds an entry from the offset znode and the checkpoint znode. If their offsets differ, another program
// has written the offset znode. That offset then takes precedence, and Checkpoint.Foreign is set.
func (s *Store) parseEntry(partition route.Partition, offsetNode, checkpointNode node) entry {
	loaded := entry{offsetVersion: offsetNode.version, checkpointVersion: checkpointNode.version}
	if offsetNode.version == absent && checkpointNode.version == absent {
		return loaded
	}
	if offsetNode.version == absent {
		loaded.err = &NodeError{
			Path: s.paths.offsetPath(partition),
			Err: fmt.Errorf(
				"%w: %s exists, but the offset znode does not; create it with the source offset to resume from",
				offsets.ErrMissing, s.paths.checkpointPath(partition),
			),
		}
		return loaded
	}
	if loaded.offset, loaded.err = parseOffset(s.paths.offsetPath(partition), offsetNode.data); loaded.err != nil {
		return loaded
	}

	stored := offsets.Checkpoint{Partition: partition, SourceOffset: route.NoOffset, ProducerID: -1, ProducerEpoch: -1}
	if checkpointNode.version != absent {
		switch err := json.Unmarshal(checkpointNode.data, &stored); {
		case err != nil:
			loaded.err = corrupt(s.paths.checkpointPath(partition), checkpointNode.data, err)
			return loaded
		case stored.Partition != partition:
			loaded.err = corrupt(s.paths.checkpointPath(partition), checkpointNode.data,
				fmt.Errorf("the checkpoint belongs to %s", stored.Partition))
			return loaded
		case stored.SourceOffset == loaded.offset:
			loaded.checkpoint = &stored
			return loaded
		}
	}
	if loaded.offset < 0 {
		loaded.err = corrupt(s.paths.offsetPath(partition), offsetNode.data, errors.New("offset must not be negative"))
		return loaded
	}

	loaded.checkpoint = &offsets.Checkpoint{
		Partition:     partition,
		SourceOffset:  loaded.offset,
		TargetOffset:  route.NoOffset,
		LeaderEpoch:   -1,
		Foreign:       true,
		ProducerID:    stored.ProducerID,
		ProducerEpoch: stored.ProducerEpoch,
		SourceTopicID: stored.SourceTopicID,
		TargetTopicID: stored.TargetTopicID,
		Map:           stored.CurrentMap(),
		Padding:       stored.Padding,
		Owners:        stored.Owners,
		Sealed:        stored.Sealed,
	}
	return loaded
}

// markMissing detects deleted checkpoints. It sets ErrMissing for a partition that is listed in its topic's znode but
// has no znodes of its own. It first reads such a partition again, because another worker may just have stored the
// partition's first checkpoint.
func (s *Store) markMissing(ctx context.Context, entries map[route.Partition]entry) error {
	topics := map[string]*topicNode{}
	for p, e := range entries {
		if e.offsetVersion == absent && e.checkpointVersion == absent {
			topics[p.Topic] = &topicNode{}
		}
	}

	names := slices.Collect(maps.Keys(topics))
	err := s.session.Each(ctx, len(names), func(ctx context.Context, i int) (err error) {
		*topics[names[i]], err = s.readTopic(ctx, names[i])
		return err
	})
	if err != nil {
		return err
	}

	for partition, stored := range entries {
		if stored.offsetVersion != absent || stored.checkpointVersion != absent {
			continue
		}
		t := topics[partition.Topic]
		if t.err == nil && t.record.has(partition.Partition) {
			if stored, err = s.readPartition(ctx, partition); err != nil {
				return err
			}
		}

		switch {
		case stored.err != nil, stored.offsetVersion != absent, stored.checkpointVersion != absent:
		case t.err != nil:
			stored.err = t.err
		case t.record.has(partition.Partition):
			stored.err = &NodeError{
				Path: s.paths.offsetPath(partition),
				Err: fmt.Errorf(
					"%w: the partition is listed in %s; create the offset znode with the source offset to resume from",
					offsets.ErrMissing, s.paths.topic(partition.Topic),
				),
			}
		}
		entries[partition] = stored
	}
	return nil
}

// topicNode is the result of reading a topic's znode.
type topicNode struct {
	record  topicRecord
	version int32
	err     error // a *NodeError
}

func (s *Store) readTopic(ctx context.Context, topic string) (topicNode, error) {
	n, err := s.get(ctx, s.paths.topic(topic))
	if err != nil {
		e, err := denied(s.paths.topic(topic), err)
		return topicNode{err: e.err}, err
	}
	t := topicNode{version: n.version}
	t.record, t.err = parseTopic(s.paths.topic(topic), n.data)
	return t, nil
}

// Inventory lists the contents of the store. It includes the partitions whose checkpoints are missing, so that Load
// reports them.
func (s *Store) Inventory(ctx context.Context) (all offsets.Inventory, err error) {
	err = s.read(ctx, "list checkpoints", func(ctx context.Context) error {
		all = offsets.Inventory{}
		withOffsets, err := s.session.ChildrenIfExists(ctx, s.paths.offsets())
		if err != nil {
			return err
		}
		withCheckpoints, err := s.session.ChildrenIfExists(ctx, s.paths.causeway())
		if err != nil {
			return err
		}

		for _, topic := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(withOffsets, withCheckpoints)))) {
			numbers, err := s.partitionsOf(ctx, topic)
			if err != nil {
				return err
			}
			for _, n := range numbers {
				all.Partitions = append(all.Partitions, route.Partition{Topic: topic, Partition: n})
			}
		}
		all.Documents, err = s.session.ChildrenIfExists(ctx, s.paths.documents())
		return err
	})
	return all, err
}

// partitionsOf returns the partitions of a topic that have an offset, or have ever had a checkpoint.
func (s *Store) partitionsOf(ctx context.Context, topic string) ([]int32, error) {
	stored, err := s.readTopic(ctx, topic)
	if err != nil {
		return nil, err
	}
	if stored.err != nil {
		return nil, stored.err
	}
	names, err := s.session.ChildrenIfExists(ctx, s.paths.offsetsOf(topic))
	numbers := stored.record.Partitions
	for _, name := range names {
		if n, err := strconv.ParseInt(name, 10, 32); err == nil && n >= 0 {
			numbers = append(numbers, int32(n))
		}
	}
	slices.Sort(numbers)
	return slices.Compact(numbers), err
}
