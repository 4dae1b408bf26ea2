package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/IBM/sarama"

	"github.com/causeway-mirror/causeway/internal/route"
)

// GroupContents shows which clients use a group. It is empty for a group that does not exist.
type GroupContents struct {
	// Joined is true if a client has ever joined the group with the classic protocol, even if it has no members now.
	Joined bool
	// Metadata has the metadata string of every committed offset. Brokers omit the topics that the principal may not
	// describe.
	Metadata map[route.Partition]string
}

// InspectGroup describes a group and reads the metadata strings of its offsets. It needs Describe on the group.
func (a *Admin) InspectGroup(ctx context.Context, group string) (GroupContents, error) {
	return do(ctx, a, "describe group "+group, func(s *session) (GroupContents, error) {
		contents, err := s.inspectGroup(group)
		return contents, a.denied(GroupACL("Describe", group), err)
	})
}

func (s *session) inspectGroup(group string) (GroupContents, error) {
	contents := GroupContents{Metadata: map[route.Partition]string{}}
	committed, err := s.committedOffsets(group) // first, because this call finds a moved coordinator
	if err != nil {
		return contents, err
	}
	for p, block := range committed {
		contents.Metadata[p] = block.Metadata
	}
	described, err := s.admin.DescribeConsumerGroups([]string{group})
	for _, g := range described {
		if g.Err != sarama.ErrNoError && !errors.Is(g.Err, sarama.ErrGroupIDNotFound) {
			return contents, g.Err
		}
		contents.Joined = g.ProtocolType != "" || len(g.Members) > 0
	}
	return contents, err
}

// taggedPerRequest keeps an OffsetCommit request below maxCommitBytes, even with the longest topic names.
const taggedPerRequest = 500

// CommitTagged commits offsets that all have the same metadata string. The broker rejects the commit if the group has
// members. If some partitions fail, the others are still committed. Partitions that no longer exist are ignored. It
// needs Read on the group and on the topics.
func (a *Admin) CommitTagged(ctx context.Context, group, metadata string, offsets map[route.Partition]route.Offset) error {
	_, err := do(ctx, a, "commit offsets of group "+group, func(s *session) (struct{}, error) {
		var first error
		for parts := range slices.Chunk(slices.SortedFunc(maps.Keys(offsets), route.Partition.Compare), taggedPerRequest) {
			request := sarama.NewOffsetCommitRequest(s.client.Config(), group)
			for _, p := range parts {
				request.AddBlockWithLeaderEpoch(p.Topic, p.Partition, int64(offsets[p]), -1, 0, metadata)
			}
			first = cmp.Or(first, a.sendTagged(s, request))
		}
		return struct{}{}, first
	})
	return err
}

// TryCommit checks the Read ACL on a group without committing an offset. Brokers check the group's ACL before they
// check that a partition exists, so TryCommit commits to a partition that cannot exist.
func (a *Admin) TryCommit(ctx context.Context, group, topic string) error {
	return a.CommitTagged(ctx, group, "", map[route.Partition]route.Offset{{Topic: topic, Partition: 1<<31 - 1}: 0})
}

func (a *Admin) sendTagged(s *session, request *sarama.OffsetCommitRequest) error {
	coordinator, err := s.client.Coordinator(request.ConsumerGroup)
	if err != nil {
		return a.denied(GroupACL("Describe", request.ConsumerGroup), err)
	}
	response, err := coordinator.CommitOffset(request)
	if err != nil {
		return err
	}
	for topic, partitions := range response.Errors {
		for p, code := range partitions {
			switch {
			case code == sarama.ErrNoError, errors.Is(code, sarama.ErrUnknownTopicOrPartition):
			case errors.Is(code, sarama.ErrTopicAuthorizationFailed):
				return a.denied(TopicACL("Read", topic), code)
			default:
				return fmt.Errorf("%s-%d: %w", topic, p, a.denied(GroupACL("Read", request.ConsumerGroup), code))
			}
		}
	}
	return nil
}

// DeleteGroupOffsets deletes committed offsets (KIP-496, Kafka 2.4).
// It needs Delete on the group and Read on the topics.
func (a *Admin) DeleteGroupOffsets(ctx context.Context, group string, parts []route.Partition) error {
	_, err := do(ctx, a, "delete offsets of group "+group, func(s *session) (struct{}, error) {
		coordinator, err := s.client.Coordinator(group)
		if err != nil {
			return struct{}{}, err
		}
		request := &sarama.DeleteOffsetsRequest{Group: group}
		for _, p := range parts {
			request.AddPartition(p.Topic, p.Partition)
		}
		response, err := coordinator.DeleteOffsets(request)
		if err != nil {
			return struct{}{}, err
		}
		if response.ErrorCode != sarama.ErrNoError {
			return struct{}{}, a.denied(GroupACL("Delete", group), response.ErrorCode)
		}
		for topic, partitions := range response.Errors {
			for _, code := range partitions {
				if code != sarama.ErrNoError && !errors.Is(code, sarama.ErrUnknownTopicOrPartition) {
					return struct{}{}, a.denied(TopicACL("Read", topic), code)
				}
			}
		}
		return struct{}{}, nil
	})
	return err
}
