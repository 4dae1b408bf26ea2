package groups

import (
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func readersOf(t *testing.T, c *Client, listing Listing, topic string) []string {
	t.Helper()
	readers, err := c.Readers(t.Context(), listing, []string{topic})
	require.NoError(t, err)
	return slices.Sorted(maps.Keys(readers))
}

func TestShareGroupIsAReader(t *testing.T) {
	t.Parallel()
	fake, c := newFake(t)
	member, err := kgo.NewClient(kgo.SeedBrokers(fake.ListenAddrs()...), kgo.ShareGroup("workers"), kgo.ConsumeTopics("orders"))
	require.NoError(t, err)
	t.Cleanup(member.Close)

	listing := Listing{Groups: map[string]Listed{"workers": {ProtocolType: "share", State: "Stable", Type: "share"}}}
	testkit.AwaitTrue(t, func() bool {
		members, err := c.Members(t.Context(), listing)
		return err == nil && len(members["workers"]) > 0
	})
	require.Equal(t, []string{"workers"}, readersOf(t, c, listing, "orders"))
	require.Empty(t, readersOf(t, c, listing, "audit"))
}

// serveStreamsGroups adds StreamsGroupDescribe to an in-memory cluster. The group app reads orders, and an ACL hides a
// topic of the group hidden.
func serveStreamsGroups(fake *kfake.Cluster) {
	fake.ControlKey(int16(kmsg.ApiVersions), func(r kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		resp := r.ResponseKind().(*kmsg.ApiVersionsResponse)
		for _, key := range []kmsg.Key{
			kmsg.Metadata, kmsg.FindCoordinator, kmsg.OffsetCommit, kmsg.OffsetFetch, kmsg.DescribeGroups,
		} {
			resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key.Int16(), MaxVersion: 5})
		}
		resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: kmsg.StreamsGroupDescribe.Int16()})
		return resp, nil, true
	})
	fake.ControlKey(int16(kmsg.StreamsGroupDescribe), func(r kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		resp := r.ResponseKind().(*kmsg.StreamsGroupDescribeResponse)
		for _, name := range r.(*kmsg.StreamsGroupDescribeRequest).Groups {
			group := kmsg.StreamsGroupDescribeResponseGroup{Group: name}
			switch name {
			case "app":
				group.State = "Stable"
				group.Members = []kmsg.StreamsGroupDescribeResponseGroupMember{{MemberID: "1"}}
				group.Topology = &kmsg.StreamsGroupDescribeResponseGroupTopology{
					Subtopologies: []kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{{
						SourceTopics:            []string{"orders"},
						RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: "app-x-repartition"}},
					}},
				}
			case "hidden":
				group.ErrorCode = kerr.TopicAuthorizationFailed.Code
			default:
				group.ErrorCode = kerr.GroupIDNotFound.Code
			}
			resp.Groups = append(resp.Groups, group)
		}
		return resp, nil, true
	})
}

func TestGroupWithUnknownTopicsMayBeAReader(t *testing.T) {
	t.Parallel()
	fake := kfaketest.NewCluster(t, kfake.SeedTopics(1, "orders"))
	serveStreamsGroups(fake)
	c := newClient(t, fake.ListenAddrs())
	require.NoError(t, c.CommitGroup(t.Context(), "rebalancing", Offsets{route.Partition{Topic: "orders"}: {}}, false))
	fake.ControlKey(int16(kmsg.DescribeGroups), func(r kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		resp := r.ResponseKind().(*kmsg.DescribeGroupsResponse)
		for _, name := range r.(*kmsg.DescribeGroupsRequest).Groups {
			group := kmsg.DescribeGroupsResponseGroup{Group: name, State: "Dead"}
			if name == "rebalancing" {
				group.State = "PreparingRebalance"
				group.ProtocolType = "consumer"
				group.Members = []kmsg.DescribeGroupsResponseGroupMember{{MemberID: "1"}}
			}
			resp.Groups = append(resp.Groups, group)
		}
		return resp, nil, true
	})

	listing := Listing{Groups: map[string]Listed{
		"app":         {ProtocolType: "streams", State: "Stable"},
		"hidden":      {ProtocolType: "streams", State: "Stable"},
		"rebalancing": {ProtocolType: "consumer", State: "PreparingRebalance"},
		"future":      {ProtocolType: "future", State: "Stable"},
		"stopped":     {ProtocolType: "future", State: "Empty"},
		"connect":     {ProtocolType: "connect", State: "Stable"},
		"election":    {ProtocolType: ElectionProtocol, State: "Stable"},
	}}
	require.Equal(t, []string{"app", "future", "hidden", "rebalancing"}, readersOf(t, c, listing, "orders"))
	require.Equal(t, []string{"app", "future", "hidden"}, readersOf(t, c, listing, "app-x-repartition"))
	require.Equal(t, []string{"future", "hidden"}, readersOf(t, c, listing, "audit"))
}
