package zkoffsets

import (
	"context"
	"slices"
	"strconv"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Inventory lists the contents of the store. It includes the partitions whose checkpoints are missing, so that Load
// reports them.
func (s *Store) Inventory(ctx context.Context) (all offsets.Inventory, err error) {
	err = s.read(ctx, "list checkpoints", func(ctx context.Context) error {
		all = offsets.Inventory{}
		withOffsets, err := s.children(ctx, s.paths.offsets())
		if err != nil {
			return err
		}
		withCheckpoints, err := s.children(ctx, s.paths.causeway())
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
		all.Documents, err = s.children(ctx, s.paths.documents())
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
	names, err := s.children(ctx, s.paths.offsetsOf(topic))
	numbers := stored.record.Partitions
	for _, name := range names {
		if n, err := strconv.ParseInt(name, 10, 32); err == nil && n >= 0 {
			numbers = append(numbers, int32(n))
		}
	}
	slices.Sort(numbers)
	return slices.Compact(numbers), err
}
