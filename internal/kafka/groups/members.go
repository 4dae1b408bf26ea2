package groups

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
)

// Member is a member of a group.
type Member struct {
	ID, ClientID string
	Host         string // the address from which the coordinator sees the member connect
	Topics       []string
}

// Described is what a coordinator knows about a group. It is empty for a group that does not exist, and for a group of a
// protocol that this package does not know.
type Described struct {
	ProtocolType string // empty unless a client has ever joined the group
	State        string
	Members      []Member
}

// Describe asks the coordinator of each named group. The result lacks the groups that cannot be described, and the error is
// then one of their errors. It is a missing ACL only if there is no other error.
func (c *Client) Describe(ctx context.Context, names []string) (map[string]Described, error) {
	described, failed := c.describeAll(ctx, names)

	// A remembered coordinator may have moved long ago. The failure has removed it from the cache.
	var repeated []string
	for name, err := range failed {
		if retriable(err) {
			repeated = append(repeated, name)
			delete(failed, name)
		}
	}
	more, failedAgain := c.describeAll(ctx, repeated)
	maps.Copy(described, more)
	maps.Copy(failed, failedAgain)

	var errs []error
	for _, name := range slices.Sorted(maps.Keys(failed)) {
		errs = append(errs, failed[name])
	}
	return described, firstRetriable(errs...)
}

// DescribeGroup is like Describe for one group, but waits for a coordinator that is moving.
func (c *Client) DescribeGroup(ctx context.Context, group string) (described Described, err error) {
	err = c.onCoordinator(ctx, "read the members", "Describe", group, func(conn *wire.Conn) error {
		result := describeOn(ctx, conn, []string{group})[group]
		described = result.Described
		return c.describeError(group, result.err)
	})
	return described, err
}

// Members returns the members of the listed groups that read topics, by group. The error includes that of the listing. After
// an error, the result still has the groups that could be described. Only Readers shows that a topic has no reader.
func (c *Client) Members(ctx context.Context, listing Listing) (map[string][]Member, error) {
	described, err := c.Describe(ctx, listing.readers())
	members := map[string][]Member{}
	for name, group := range described {
		if len(group.Members) > 0 {
			members[name] = group.Members
		}
	}
	return members, firstRetriable(listing.Err, err)
}

// Assigned is like Members, but returns the topics that are assigned to the members.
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

// describeAll returns each group in one of its results.
func (c *Client) describeAll(ctx context.Context, names []string) (map[string]Described, map[string]error) {
	described := map[string]Described{}
	failed := map[string]error{}
	var mu sync.Mutex
	store := func(name string, group Described, err error) {
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			failed[name] = err
		} else {
			described[name] = group
		}
	}

	located := c.locate(ctx, "Describe", names, func(name string, err error) { store(name, Described{}, err) })
	var brokers sync.WaitGroup
	for broker, groups := range located {
		brokers.Go(func() {
			conn, err := c.acquire(ctx, broker)
			if err != nil {
				for _, name := range groups {
					store(name, Described{}, c.describeError(name, err))
				}
				return
			}
			defer c.release(broker, conn)
			for chunk := range slices.Chunk(groups, groupsPerFetch) {
				for name, result := range describeOn(ctx, conn, chunk) {
					store(name, result.Described, c.observe(ctx, broker, c.describeError(name, result.err)))
				}
			}
		})
	}
	brokers.Wait()
	return described, failed
}

type describeResult struct {
	Described

	err error
}

// describeOn returns an entry for each group. Each protocol has its own request, which does not find the groups of the
// other protocols.
func describeOn(ctx context.Context, conn *wire.Conn, names []string) map[string]describeResult {
	results := describeClassic(ctx, conn, names)
	var unknown []string
	for name, result := range results {
		if result.err == nil && len(result.Members) == 0 && result.State != "Empty" {
			unknown = append(unknown, name)
		}
	}

	for _, protocol := range []struct {
		key      kmsg.Key
		describe func(context.Context, caller, []string) map[string]describeResult
	}{
		{kmsg.ConsumerGroupDescribe, describeConsumers},
		{kmsg.StreamsGroupDescribe, describeStreams},
		{kmsg.ShareGroupDescribe, describeShares},
	} {
		if len(unknown) == 0 || conn.MaxVersion(protocol.key.Int16()) < 0 {
			continue
		}
		found := protocol.describe(ctx, conn, unknown)
		maps.Copy(results, found)
		unknown = slices.DeleteFunc(unknown, func(name string) bool {
			_, described := found[name]
			return described
		})
	}
	return results
}

// describeClassic returns an entry for each group.
func describeClassic(ctx context.Context, to caller, names []string) map[string]describeResult {
	resp, err := call[*kmsg.DescribeGroupsResponse](ctx, to, &kmsg.DescribeGroupsRequest{Groups: names})
	results := allWith(names, err)
	if err != nil {
		return results
	}
	for _, g := range resp.Groups {
		result := describeResult{err: kerr.ErrorForCode(g.ErrorCode)}
		if isAbsent(result.err) || result.err == nil && g.State == "Dead" {
			continue
		}
		result.ProtocolType = g.ProtocolType
		result.State = g.State
		for _, member := range g.Members {
			var topics []string
			var assignment kmsg.ConsumerMemberAssignment
			if g.ProtocolType == "consumer" {
				_ = assignment.ReadFrom(member.MemberAssignment) // it is empty during a rebalance
			}
			for _, t := range assignment.Topics {
				topics = append(topics, t.Topic)
			}
			result.Members = append(result.Members, Member{member.MemberID, member.ClientID, hostOf(member.ClientHost), topics})
		}
		results[g.Group] = result
	}
	return results
}

// describeConsumers omits the groups that do not exist or have another protocol.
func describeConsumers(ctx context.Context, to caller, names []string) map[string]describeResult {
	resp, err := call[*kmsg.ConsumerGroupDescribeResponse](ctx, to, &kmsg.ConsumerGroupDescribeRequest{Groups: names})
	if err != nil {
		return allWith(names, err)
	}
	results := map[string]describeResult{}
	for _, g := range resp.Groups {
		result := describeResult{err: kerr.ErrorForCode(g.ErrorCode)}
		if hasOtherProtocol(result.err) {
			continue
		}
		result.ProtocolType = "consumer"
		result.State = g.State
		for _, member := range g.Members {
			topics := member.SubscribedTopics // it is empty for a pattern
			for _, t := range member.TargetAssignment.TopicPartitions {
				topics = append(topics, t.Topic)
			}
			result.Members = append(result.Members, Member{member.MemberID, member.ClientID, hostOf(member.ClientHost), topics})
		}
		results[g.Group] = result
	}
	return results
}

// describeStreams is describeConsumers for streams groups (KIP-1071). A task can move to any member, so each member has all
// topics that the topology reads.
func describeStreams(ctx context.Context, to caller, names []string) map[string]describeResult {
	resp, err := call[*kmsg.StreamsGroupDescribeResponse](ctx, to, &kmsg.StreamsGroupDescribeRequest{Groups: names})
	if err != nil {
		return allWith(names, err)
	}
	results := map[string]describeResult{}
	for _, g := range resp.Groups {
		result := describeResult{err: kerr.ErrorForCode(g.ErrorCode)}
		if hasOtherProtocol(result.err) {
			continue
		}
		result.ProtocolType = "streams"
		result.State = g.State
		topics := inputsOf(g.Topology)
		for _, member := range g.Members {
			result.Members = append(result.Members, Member{member.MemberID, member.ClientID, hostOf(member.ClientHost), topics})
		}
		results[g.Group] = result
	}
	return results
}

// inputsOf returns the topics in which a streams group commits offsets. topology is nil until a member has sent it.
func inputsOf(topology *kmsg.StreamsGroupDescribeResponseGroupTopology) (topics []string) {
	if topology == nil {
		return nil
	}
	for _, subtopology := range topology.Subtopologies {
		topics = append(topics, subtopology.SourceTopics...)
		for _, repartition := range subtopology.RepartitionSourceTopics {
			topics = append(topics, repartition.Topic)
		}
	}
	return topics
}

// describeShares is describeConsumers for share groups (KIP-932).
func describeShares(ctx context.Context, to caller, names []string) map[string]describeResult {
	resp, err := call[*kmsg.ShareGroupDescribeResponse](ctx, to, &kmsg.ShareGroupDescribeRequest{GroupIDs: names})
	if err != nil {
		return allWith(names, err)
	}
	results := map[string]describeResult{}
	for _, g := range resp.Groups {
		result := describeResult{err: kerr.ErrorForCode(g.ErrorCode)}
		if hasOtherProtocol(result.err) {
			continue
		}
		result.ProtocolType = "share"
		result.State = g.GroupState
		for _, member := range g.Members {
			topics := member.SubscribedTopicNames
			result.Members = append(result.Members, Member{member.MemberID, member.ClientID, hostOf(member.ClientHost), topics})
		}
		results[g.GroupID] = result
	}
	return results
}

// hasOtherProtocol reports whether an error means that no such group has the protocol of the request. A broker can know
// the request although the protocol is disabled.
func hasOtherProtocol(err error) bool {
	return isAbsent(err) || errors.Is(err, kerr.UnsupportedVersion)
}

func allWith(names []string, err error) map[string]describeResult {
	results := make(map[string]describeResult, len(names))
	for _, name := range names {
		results[name] = describeResult{err: err}
	}
	return results
}

// isAbsent reports whether an error means that a group does not exist. A client of a gateway can name any group.
func isAbsent(err error) bool {
	return errors.Is(err, kerr.GroupIDNotFound) || errors.Is(err, kerr.InvalidGroupID)
}

// hostOf removes the slash with which Java formats an address.
func hostOf(clientHost string) string { return strings.TrimPrefix(clientHost, "/") }

// describeError is groupError for a request that describes a group.
func (c *Client) describeError(group string, err error) error {
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		return c.wire.Denied(cluster.ACL{Operation: "Describe", Resource: "the topics of group " + group}, err)
	}
	return c.groupError("Describe", group, err)
}
