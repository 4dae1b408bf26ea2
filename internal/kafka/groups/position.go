package groups

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/wire"
)

// Position shows how far a group has read, and whether it is still reading. It is empty for a group that does not exist.
type Position struct {
	Members []Member
	Offsets Offsets
}

// Reader returns a member that may be reading a topic. That includes a member without an assignment, because the
// coordinator reports no assignments during a rebalance.
func (p Position) Reader(topic string) (Member, bool) {
	for _, member := range p.Members {
		if len(member.Topics) == 0 || slices.Contains(member.Topics, topic) {
			return member, true
		}
	}
	return Member{}, false
}

// Position reads the members and the offsets of a group. The principal needs Describe on the group.
//
// The members are read first. A consumer commits before it leaves, so the offsets of a topic without a reader are final.
func (c *Client) Position(ctx context.Context, group string) (position Position, err error) {
	err = c.onCoordinator(ctx, "read the members", "Describe", group, func(conn *wire.Conn) (err error) {
		position.Members, err = c.membersOf(ctx, conn, group)
		return err
	})
	if err != nil {
		return position, err
	}
	position.Offsets, err = c.GroupOffsets(ctx, group)
	return position, err
}

// membersOf describes a group of an unknown type. DescribeGroups reports no members for the consumer protocol (KIP-848).
func (c *Client) membersOf(ctx context.Context, conn *wire.Conn, group string) ([]Member, error) {
	members := map[string][]Member{}
	err := c.describeClassic(ctx, conn, []string{group}, members)
	if err != nil || len(members) > 0 || conn.MaxVersion(kmsg.ConsumerGroupDescribe.Int16()) < 0 {
		return members[group], err
	}
	err = c.describeConsumers(ctx, conn, []string{group}, members)
	if errors.Is(err, kerr.UnsupportedVersion) { // the broker knows the request, but the protocol is disabled
		return nil, nil
	}
	return members[group], err
}
