package groups

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
)

// Assigned returns, by group, the topics that are assigned to the members of the listed consumer groups. After an
// error, the result still has the groups that could be described.
func (c *Client) Assigned(ctx context.Context, listing Listing) (map[string][]string, error) {
	members, err := c.Members(ctx, listing)
	topics := map[string][]string{}
	for group := range members {
		for _, m := range members[group] {
			if len(m.Topics) > 0 {
				topics[group] = append(topics[group], m.Topics...)
			}
		}
		if all := topics[group]; len(all) > 1 {
			slices.Sort(all)
			topics[group] = slices.Compact(all)
		}
	}
	return topics, err
}

// Member is a member of a consumer group.
type Member struct {
	ID, ClientID string
	Host         string // the address from which the coordinator sees the member connect
	Topics       []string
}

// Members is like Assigned, but returns the members.
func (c *Client) Members(ctx context.Context, listing Listing) (members map[string][]Member, err error) {
	type batch struct {
		broker  int32
		classic bool
	}
	batches := map[batch][]string{}
	members = map[string][]Member{}
	for name, l := range listing.Groups {
		consumes := l.ProtocolType == "consumer" || l.Type == "consumer"
		mayHaveMembers := l.Active() || l.State == ""
		if consumes && mayHaveMembers {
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
			return members, failed
		}
		for chunk := range slices.Chunk(names, groupsPerFetch) {
			// One group that cannot be described must not hide the members of the others.
			chunkErr := describe(ctx, conn, chunk, members)
			err = cmp.Or(err, chunkErr)
		}
		c.release(key.broker, conn)
	}
	return members, err
}

func (c *Client) describeClassic(ctx context.Context, to caller, names []string, members map[string][]Member) error {
	resp, err := call[*kmsg.DescribeGroupsResponse](ctx, to, &kmsg.DescribeGroupsRequest{Groups: names})
	if err != nil {
		return err
	}
	for _, g := range resp.Groups {
		err = cmp.Or(err, c.describeError(g.Group, g.ErrorCode))
		for _, member := range g.Members {
			var topics []string
			var assignment kmsg.ConsumerMemberAssignment
			_ = assignment.ReadFrom(member.MemberAssignment) // it is empty during a rebalance
			for _, t := range assignment.Topics {
				topics = append(topics, t.Topic)
			}
			members[g.Group] = append(members[g.Group],
				Member{member.MemberID, member.ClientID, hostOf(member.ClientHost), topics})
		}
	}
	return err
}

func (c *Client) describeConsumers(ctx context.Context, to caller, names []string, members map[string][]Member) error {
	resp, err := call[*kmsg.ConsumerGroupDescribeResponse](ctx, to, &kmsg.ConsumerGroupDescribeRequest{Groups: names})
	if err != nil {
		return err
	}
	for _, g := range resp.Groups {
		err = cmp.Or(err, c.describeError(g.Group, g.ErrorCode))
		for _, member := range g.Members {
			topics := member.SubscribedTopics // it is empty for a pattern
			for _, t := range member.TargetAssignment.TopicPartitions {
				topics = append(topics, t.Topic)
			}
			members[g.Group] = append(members[g.Group],
				Member{member.MemberID, member.ClientID, hostOf(member.ClientHost), topics})
		}
	}
	return err
}

// hostOf removes the slash with which Java formats an address.
func hostOf(clientHost string) string { return strings.TrimPrefix(clientHost, "/") }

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
