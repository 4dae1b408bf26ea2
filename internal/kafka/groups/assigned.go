package groups

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
)

// Assigned returns, by group, the topics that are assigned to the members of the listed consumer groups. After an
// error, the result still has the groups that could be described.
func (c *Client) Assigned(ctx context.Context, listing Listing) (topics map[string][]string, err error) {
	type batch struct {
		broker  int32
		classic bool
	}
	batches, topics := map[batch][]string{}, map[string][]string{}
	for name, l := range listing.Groups {
		if (l.ProtocolType == "consumer" || l.Type == "consumer") && (l.Active() || l.State == "") {
			key := batch{l.Coordinator, l.Type != "consumer"}
			batches[key] = append(batches[key], name)
		}
	}
	for key, names := range batches {
		describe := c.describeConsumers
		if key.classic {
			describe = c.describeClassic
		}
		conn, failed := c.acquire(ctx, key.broker)
		if failed != nil {
			return topics, failed
		}
		for chunk := range slices.Chunk(names, groupsPerFetch) {
			err = cmp.Or(err, describe(ctx, conn, chunk, topics))
		}
		c.release(key.broker, conn)
	}
	return topics, err
}

func (c *Client) describeClassic(ctx context.Context, to caller, names []string, topics map[string][]string) error {
	resp, err := call[*kmsg.DescribeGroupsResponse](ctx, to, &kmsg.DescribeGroupsRequest{Groups: names})
	if err != nil {
		return err
	}
	for _, g := range resp.Groups {
		err = cmp.Or(err, c.describeError(g.Group, g.ErrorCode))
		for _, member := range g.Members {
			var assignment kmsg.ConsumerMemberAssignment
			_ = assignment.ReadFrom(member.MemberAssignment) // it is empty during a rebalance
			for _, t := range assignment.Topics {
				topics[g.Group] = append(topics[g.Group], t.Topic)
			}
		}
	}
	return err
}

func (c *Client) describeConsumers(ctx context.Context, to caller, names []string, topics map[string][]string) error {
	resp, err := call[*kmsg.ConsumerGroupDescribeResponse](ctx, to, &kmsg.ConsumerGroupDescribeRequest{Groups: names})
	if err != nil {
		return err
	}
	for _, g := range resp.Groups {
		err = cmp.Or(err, c.describeError(g.Group, g.ErrorCode))
		for _, member := range g.Members {
			topics[g.Group] = append(topics[g.Group], member.SubscribedTopics...) // it is empty for a pattern
			for _, t := range member.TargetAssignment.TopicPartitions {
				topics[g.Group] = append(topics[g.Group], t.Topic)
			}
		}
	}
	return err
}

// describeError converts the error code of one described group. A group that has been deleted is not an error.
func (c *Client) describeError(group string, code int16) error {
	switch err := kerr.ErrorForCode(code); {
	case errors.Is(err, kerr.GroupIDNotFound):
		return nil
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return c.wire.Denied(cluster.ACL{Operation: "Describe", Resource: "the topics of group " + group}, err)
	default:
		return c.groupError("Describe", group, err)
	}
}
