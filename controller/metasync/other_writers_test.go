package metasync

import (
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// newCreatorFixture returns a route that has created its target topic.
func newCreatorFixture(t *testing.T, cfg Config, source, target string) *fixture {
	t.Helper()
	cfg.Configs.Enabled = true
	f := newFixture(t, cfg, pairs(source), pairs(target))
	f.Lead(t.Context())

	created := topicconfig.Record{Created: route.TopicID(f.target.TopicInfo("orders").TopicID)}
	store := func(string, topicconfig.Record, bool) (topicconfig.Record, bool) { return created, true }
	require.NoError(t, topicconfig.Records(f.store).Update(t.Context(), []string{"orders"}, store))
	return f
}

// setLineage replaces the lineage record that the route "other" has for the target topic.
func (f *fixture) setLineage(hops ...lineage.Hop) {
	f.t.Helper()
	text, _ := lineage.Format(hops, lineage.MaxBytes)
	records := map[string]string{"orders": text}
	require.NoError(f.t, f.deps.Target.Groups.SaveGroupMetadata(f.t.Context(), lineage.Group("other"), records))
}

// requireAfterRound runs a round, and checks some configs of the target topic.
func (f *fixture) requireAfterRound(want string) {
	f.t.Helper()
	require.NoError(f.t, f.sync())
	require.Subset(f.t, f.targetConfigs(), pairs(want))
}

func TestTopicWithAnotherWriterIsNeverChanged(t *testing.T) {
	t.Parallel()
	const source = "retention.ms=5000 retention.bytes=300 compression.type=zstd"
	const target = "retention.ms=9000 retention.bytes=100 compression.type=lz4"
	for name, tc := range map[string]struct {
		shared, dropLoops bool
		hops              []lineage.Hop
		want              string
	}{
		"shared":                 {shared: true, want: target},
		"loops: drop":            {dropLoops: true, want: target},
		"another source cluster": {hops: []lineage.Hop{{Route: "other", Cluster: "c", Topic: "orders"}}, want: target},
		"another source topic":   {hops: []lineage.Hop{{Route: "other", Cluster: "a", Topic: "bills"}}, want: target},
		"the route's old name":   {hops: []lineage.Hop{{Route: "other", Cluster: "a", Topic: "orders"}}, want: source},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newCreatorFixture(t, Config{DropLoops: tc.dropLoops}, source, target)
			f.deps.Topics = func() []Topic {
				return []Topic{{Source: "orders", Target: "orders", Partitions: 1, Shared: tc.shared}}
			}
			f.setLineage(tc.hops...)

			f.requireAfterRound(tc.want)
			require.Empty(t, f.Conditions())
			require.Zero(t, f.count(events.ConfigConflict))
		})
	}
}

func TestRecordsOfARemovedRouteOutliveItsLineageRecord(t *testing.T) {
	t.Parallel()
	f := newCreatorFixture(t, Config{}, "retention.ms=5000", "retention.ms=5000")
	f.requireAfterRound("retention.ms=5000")

	f.setLineage(lineage.Hop{Route: "other", Cluster: "c", Topic: "orders"})
	require.NoError(t, f.deps.Target.Admin.SetTopicConfig(t.Context(), "orders", "retention.ms", "-1"))
	f.requireAfterRound("retention.ms=-1")

	f.setLineage()
	f.requireAfterRound("retention.ms=-1")
}

func TestMergedTopicFollowsTheSourceThatKeepsTheMost(t *testing.T) {
	t.Parallel()
	f := newCreatorFixture(t, Config{}, "", "retention.ms=-1")
	require.NoError(t, f.source.CreateTopic("eu.orders", 1, pairs("retention.ms=5000")))
	require.NoError(t, f.source.CreateTopic("us.orders", 1, pairs("retention.ms=9000")))
	f.deps.Topics = func() []Topic {
		return []Topic{
			{Source: "eu.orders", Target: "orders", Partitions: 1},
			{Source: "us.orders", Target: "orders", Partitions: 1},
		}
	}
	f.setLineage(lineage.Hop{Cluster: "a", Topic: "eu.orders"}, lineage.Hop{Cluster: "a", Topic: "us.orders"})
	f.requireAfterRound("retention.ms=9000")
}

func TestRetentionIsNotShortenedWhileTheWritersAreUnknown(t *testing.T) {
	t.Parallel()
	f := newCreatorFixture(t, Config{}, "retention.ms=5000 compression.type=zstd", "retention.ms=9000")
	var allowed atomic.Bool
	f.target.ControlKey(int16(kmsg.ListGroups), func(r kmsg.Request) (kmsg.Response, error, bool) {
		f.target.KeepControl()
		response := r.ResponseKind().(*kmsg.ListGroupsResponse)
		response.ErrorCode = kerr.ClusterAuthorizationFailed.Code
		return response, nil, !allowed.Load()
	})
	f.requireAfterRound("retention.ms=9000 compression.type=zstd")
	require.True(t, status.Has(f.Conditions(), status.SyncFailed))

	allowed.Store(true)
	f.requireAfterRound("retention.ms=5000")
	require.Empty(t, f.Conditions())
}

func TestRoundWithoutAChangeDoesNotReadTheLineageRecords(t *testing.T) {
	t.Parallel()
	f := newCreatorFixture(t, Config{}, "", "")
	require.NoError(t, f.sync())

	var listed atomic.Bool
	f.target.ControlKey(int16(kmsg.ListGroups), func(kmsg.Request) (kmsg.Response, error, bool) {
		listed.Store(true)
		return nil, nil, false
	})
	require.NoError(t, f.sync())
	require.False(t, listed.Load())
}
