package groups

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

// coordinatorWait is how long a call for one group waits for a coordinator. The first FindCoordinator request on a new
// cluster creates __consumer_offsets, which takes a few seconds.
const coordinatorWait = 10 * time.Second

// onCoordinator calls send with a connection to the group's coordinator. It retries while the coordinator is moving or
// loading. action describes the call in the error message, and operation is the ACL that the call needs on the group.
func (c *Client) onCoordinator(ctx context.Context, action, operation, group string, send func(*wire.Conn) error) error {
	err := awaitCoordinator(ctx, func() error {
		broker, err := c.coordinatorOf(ctx, operation, group)
		if err != nil {
			return err
		}
		return c.onBroker(ctx, broker, send)
	})
	if err != nil {
		return fmt.Errorf("%s of group %s: %w", action, group, err)
	}
	return nil
}

// awaitCoordinator repeats a request for up to coordinatorWait while a group coordinator is moving or loading.
func awaitCoordinator(ctx context.Context, try func() error) error {
	wait := backoff.New(100*time.Millisecond, time.Second)
	deadline := time.Now().Add(coordinatorWait)
	for {
		err := try()
		if !isMoving(err) || time.Now().After(deadline) || wait.Wait(ctx) != nil {
			return err
		}
	}
}

// GroupOffsets returns the committed offsets of one group. The result is empty if the group does not exist. Brokers
// omit the topics that the principal may not describe.
func (c *Client) GroupOffsets(ctx context.Context, group string) (offsets Offsets, err error) {
	err = c.onCoordinator(ctx, "read offsets", "Describe", group, func(conn *wire.Conn) error {
		result := c.fetch(ctx, conn, []string{group}, nil)[group]
		offsets = result.Offsets
		return result.Err
	})
	return offsets, err
}

// ShareTopics returns the topics in which a share group has offsets. It needs Kafka 4.1, and Describe on the group.
func (c *Client) ShareTopics(ctx context.Context, group string) (topics []string, err error) {
	req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}}
	err = c.onCoordinator(ctx, "read the share offsets", "Describe", group, func(conn *wire.Conn) error {
		resp, err := call[*kmsg.DescribeShareGroupOffsetsResponse](ctx, conn, req)
		if err != nil || len(resp.Groups) == 0 || resp.Groups[0].ErrorCode == kerr.GroupIDNotFound.Code {
			return err
		}
		for _, t := range resp.Groups[0].Topics {
			topics = append(topics, t.Topic)
		}
		return c.groupError("Describe", group, kerr.ErrorForCode(resp.Groups[0].ErrorCode))
	})
	return topics, err
}

// CommitGroup is like Commit for one group. If some partitions fail, the others are still committed, and the error
// describes the first failure of each kind. With skipUnknown, a partition that does not exist is not a failure. The
// principal needs Read on the group and on the topics.
func (c *Client) CommitGroup(ctx context.Context, group string, offsets Offsets, skipUnknown bool) error {
	return c.onCoordinator(ctx, "commit offsets", "Read", group, func(conn *wire.Conn) error {
		failures, err := c.commit(ctx, conn, group, commitRequests(group, offsets))
		errs := []error{err}
		seen := map[*kerr.Error]bool{kerr.UnknownTopicOrPartition: skipUnknown}
		for _, p := range slices.SortedFunc(maps.Keys(failures), route.Partition.Compare) {
			if code, _ := errors.AsType[*kerr.Error](failures[p]); !seen[code] {
				seen[code] = true
				errs = append(errs, fmt.Errorf("%s: %w", p, failures[p]))
			}
		}
		return errors.Join(errs...)
	})
}

// DeleteGroupOffsets deletes committed offsets (KIP-496, Kafka 2.4). The principal needs Delete on the group and Read
// on the topics.
func (c *Client) DeleteGroupOffsets(ctx context.Context, group string, parts []route.Partition) error {
	req := kmsg.NewPtrOffsetDeleteRequest()
	req.Group = group
	for _, p := range slices.SortedFunc(slices.Values(parts), route.Partition.Compare) {
		if len(req.Topics) == 0 || req.Topics[len(req.Topics)-1].Topic != p.Topic {
			req.Topics = append(req.Topics, kmsg.OffsetDeleteRequestTopic{Topic: p.Topic})
		}
		topic := &req.Topics[len(req.Topics)-1]
		topic.Partitions = append(topic.Partitions, kmsg.OffsetDeleteRequestTopicPartition{Partition: p.Partition})
	}

	return c.onCoordinator(ctx, "delete offsets", "Delete", group, func(conn *wire.Conn) error {
		resp, err := call[*kmsg.OffsetDeleteResponse](ctx, conn, req)
		if err != nil {
			return err
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode != 0 && p.ErrorCode != kerr.UnknownTopicOrPartition.Code {
					return c.wire.Denied(cluster.TopicACL("Read", t.Topic), kerr.ErrorForCode(p.ErrorCode))
				}
			}
		}
		return c.groupError("Delete", group, kerr.ErrorForCode(resp.ErrorCode))
	})
}

// DeleteGroup deletes a group with all its offsets, also those that the principal cannot see. A missing group is not an
// error, and a group with members is. The principal needs Delete on the group.
func (c *Client) DeleteGroup(ctx context.Context, group string) error {
	return c.onCoordinator(ctx, "delete the state", "Delete", group, func(conn *wire.Conn) error {
		resp, err := call[*kmsg.DeleteGroupsResponse](ctx, conn, &kmsg.DeleteGroupsRequest{Groups: []string{group}})
		if err != nil || len(resp.Groups) == 0 || resp.Groups[0].ErrorCode == kerr.GroupIDNotFound.Code {
			return err
		}
		return c.groupError("Delete", group, kerr.ErrorForCode(resp.Groups[0].ErrorCode))
	})
}

// Contents shows which clients use a group. It is empty for a group that does not exist.
type Contents struct {
	// Joined is true if a client has ever joined the group, even if it has no members now.
	Joined  bool
	Offsets Offsets
}

// InspectGroup describes a group and reads its offsets. The principal needs Describe on the group.
func (c *Client) InspectGroup(ctx context.Context, group string) (contents Contents, err error) {
	if contents.Offsets, err = c.GroupOffsets(ctx, group); err != nil {
		return contents, err
	}
	described, err := c.DescribeGroup(ctx, group)
	contents.Joined = described.ProtocolType != "" || len(described.Members) > 0
	return contents, err
}

// GroupMetadata returns the metadata strings of a group's committed offsets, by topic. It reads only partition 0 of
// each topic. Topics without metadata are omitted.
func (c *Client) GroupMetadata(ctx context.Context, group string) (map[string]string, error) {
	offsets, err := c.GroupOffsets(ctx, group)
	metadata := map[string]string{}
	for p, committed := range offsets {
		if p.Partition == 0 && committed.Metadata != "" {
			metadata[p.Topic] = committed.Metadata
		}
	}
	return metadata, err
}

// SaveGroupMetadata commits offset 0 for partition 0 of each topic, with the given metadata string. The topics must
// exist, and the group must have no members. If some topics fail, the others are still committed.
func (c *Client) SaveGroupMetadata(ctx context.Context, group string, metadata map[string]string) error {
	offsets := make(Offsets, len(metadata))
	for topic, text := range metadata {
		offsets[route.Partition{Topic: topic}] = Committed{Metadata: text}
	}
	return c.CommitGroup(ctx, group, offsets, false)
}
