package groups

import (
	"context"
	"slices"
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
func (c *Client) Position(ctx context.Context, group string) (Position, error) {
	described, err := c.DescribeGroup(ctx, group)
	if err != nil {
		return Position{}, err
	}
	offsets, err := c.GroupOffsets(ctx, group)
	return Position{Members: described.Members, Offsets: offsets}, err
}
