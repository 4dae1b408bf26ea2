package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/IBM/sarama"

	"github.com/causeway-mirror/causeway/internal/route"
)

// Groups returns the sorted names of the consumer groups that start with prefix. Brokers silently omit groups that the
// principal may not describe. If the list is empty, Groups therefore checks the ACL and returns an Authorization error
// if it is missing.
func (a *Admin) Groups(ctx context.Context, prefix string) ([]string, error) {
	return do(ctx, a, "list consumer groups", func(s *session) ([]string, error) {
		names, err := s.groups(prefix)
		if err == nil && len(names) == 0 {
			err = a.denied(GroupACL("Describe", prefix+"*"), s.mayDescribe(prefix))
		}
		return names, err
	})
}

// GroupMetadata returns the metadata strings of a group's committed offsets, by topic. It reads only partition 0 of
// each topic. Topics without metadata are omitted.
func (a *Admin) GroupMetadata(ctx context.Context, group string) (map[string]string, error) {
	return do(ctx, a, "read offsets of group "+group, func(s *session) (map[string]string, error) {
		committed, err := s.committedOffsets(group)
		if err != nil {
			return nil, a.denied(GroupACL("Describe", group), err)
		}
		metadata := map[string]string{}
		for p, block := range committed {
			if p.Partition == 0 && block.Metadata != "" {
				metadata[p.Topic] = block.Metadata
			}
		}
		return metadata, nil
	})
}

// GroupOffsets returns a group's committed offsets. The result is empty if the group does not exist.
func (a *Admin) GroupOffsets(ctx context.Context, group string) (map[route.Partition]route.Offset, error) {
	return do(ctx, a, "read offsets of group "+group, func(s *session) (map[route.Partition]route.Offset, error) {
		committed, err := s.committedOffsets(group)
		if err != nil {
			return nil, a.denied(GroupACL("Describe", group), err)
		}
		all := make(map[route.Partition]route.Offset, len(committed))
		for p, block := range committed {
			all[p] = route.Offset(block.Offset)
		}
		return all, nil
	})
}

// committedOffsets returns the partitions in which a group has an offset. A group that does not exist has none.
func (s *session) committedOffsets(group string) (map[route.Partition]*sarama.OffsetFetchResponseBlock, error) {
	committed := map[route.Partition]*sarama.OffsetFetchResponseBlock{}
	response, err := s.admin.ListConsumerGroupOffsets(group, nil)
	// For an unknown group, some brokers return this error and others return no offsets.
	if errors.Is(err, sarama.ErrGroupIDNotFound) {
		return committed, nil
	} else if err != nil {
		return nil, err
	}
	for topic, partitions := range response.Blocks {
		for p, block := range partitions {
			if block != nil && block.Err == sarama.ErrNoError && block.Offset >= 0 {
				committed[route.Partition{Topic: topic, Partition: p}] = block
			}
		}
	}
	return committed, nil
}

// SaveGroupMetadata commits offset 0 for partition 0 of each topic, with the given metadata string. The topics must
// exist, and the group must have no members. If some topics fail, the others are still committed.
func (a *Admin) SaveGroupMetadata(ctx context.Context, group string, metadata map[string]string) error {
	_, err := do(ctx, a, "commit offsets of group "+group, func(s *session) (struct{}, error) {
		var errs []error
		for _, topics := range splitCommits(metadata) {
			err := s.commitMetadata(group, topics, metadata)
			if err != nil && isCoordinatorError(err) {
				if err = s.client.RefreshCoordinator(group); err == nil {
					err = s.commitMetadata(group, topics, metadata)
				}
			}
			if errors.Is(err, sarama.ErrGroupAuthorizationFailed) {
				return struct{}{}, a.denied(GroupACL("Read", group), err)
			}
			errs = append(errs, err)
		}
		return struct{}{}, errors.Join(errs...)
	})
	return err
}

// groups queries every broker, because each broker lists only the groups that it coordinates.
func (s *session) groups(prefix string) ([]string, error) {
	found := map[string]struct{}{}
	for _, broker := range s.client.Brokers() {
		// The error can be ignored: either the connection is already open, or the request below fails with the same
		// cause.
		_ = broker.Open(s.client.Config())
		response, err := broker.ListGroups(&sarama.ListGroupsRequest{Version: 1})
		if err == nil && response.Err != sarama.ErrNoError {
			err = response.Err
		}
		if err != nil {
			return nil, fmt.Errorf("broker %d: %w", broker.ID(), err)
		}
		for name := range response.Groups {
			if strings.HasPrefix(name, prefix) {
				found[name] = struct{}{}
			}
		}
	}
	return slices.Sorted(maps.Keys(found)), nil
}

// mayDescribe checks the Describe ACL for a group. Any broker can respond and the group need not exist, because brokers
// check ACLs first.
func (s *session) mayDescribe(group string) error {
	broker := s.client.LeastLoadedBroker()
	if broker == nil {
		return sarama.ErrOutOfBrokers
	}
	response, err := broker.DescribeGroups(&sarama.DescribeGroupsRequest{Groups: []string{group}})
	if err != nil {
		return err
	}
	for _, g := range response.Groups {
		if errors.Is(g.Err, sarama.ErrGroupAuthorizationFailed) {
			return g.Err
		}
	}
	return nil
}

func (s *session) commitMetadata(group string, topics []string, metadata map[string]string) error {
	coordinator, err := s.client.Coordinator(group)
	if err != nil {
		return err
	}
	request := sarama.NewOffsetCommitRequest(s.client.Config(), group)
	for _, topic := range topics {
		request.AddBlockWithLeaderEpoch(topic, 0, 0, -1, 0, metadata[topic])
	}
	response, err := coordinator.CommitOffset(request)
	if err != nil {
		return err
	}
	var errs []error
	for topic, partitions := range response.Errors {
		if code := partitions[0]; code != sarama.ErrNoError {
			var err error = code
			if code == sarama.ErrTopicAuthorizationFailed {
				err = s.dialer.cfg.Identity().Denied(TopicACL("Read", topic), code)
			}
			errs = append(errs, fmt.Errorf("topic %s: %w", topic, err))
		}
	}
	return errors.Join(errs...)
}

// isCoordinatorError reports whether the group's coordinator has moved or is not ready yet.
func isCoordinatorError(err error) bool {
	return errors.Is(err, sarama.ErrNotCoordinatorForConsumer) || errors.Is(err, sarama.ErrConsumerCoordinatorNotAvailable) ||
		errors.Is(err, sarama.ErrOffsetsLoadInProgress)
}

// maxCommitBytes limits the size of one OffsetCommit request. The broker writes a commit as a single record batch, and
// rejects it if the batch exceeds the maximum message size.
const maxCommitBytes = 256 << 10

// splitCommits splits the sorted topics into chunks that each fit in one OffsetCommit request.
func splitCommits(metadata map[string]string) (chunks [][]string) {
	const overhead = 100 // approximate bytes that the broker adds per offset
	remaining := 0
	for _, topic := range slices.Sorted(maps.Keys(metadata)) {
		size := len(topic) + len(metadata[topic]) + overhead
		if size > remaining {
			chunks, remaining = append(chunks, nil), maxCommitBytes
		}
		chunks[len(chunks)-1] = append(chunks[len(chunks)-1], topic)
		remaining -= size
	}
	return chunks
}
