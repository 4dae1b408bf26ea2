package verify

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
)

// declare stores the lineage record of a route for a topic.
func declare(t *testing.T, c *kfake.Cluster, topic string, hop lineage.Hop) {
	t.Helper()
	text, _ := lineage.Format([]lineage.Hop{hop}, lineage.MaxBytes)
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: topic, LeaderEpoch: -1, Metadata: text})
	admin := kadm.NewClient(kfaketest.NewClient(t, c))
	require.NoError(t, admin.CommitAllOffsets(t.Context(), lineage.Group(hop.Route), offsets))
}

// The target topic sales has a record that the source lacks. Only its lineage records show whether that is correct.
func TestFanInIsNeitherEqualNorDifferent(t *testing.T) {
	t.Parallel()
	own := lineage.Hop{Route: "ac", Cluster: "a", Topic: "sales"}
	for name, row := range map[string]struct {
		other lineage.Hop
		fanIn bool
	}{
		"another cluster":             {lineage.Hop{Route: "bc", Cluster: "b", Topic: "sales"}, true},
		"another topic":               {lineage.Hop{Route: "ac2", Cluster: "a", Topic: "refunds"}, true},
		"the same topic, a new route": {lineage.Hop{Route: "renamed", Cluster: "a", Topic: "sales"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source := embedded(t, "sales", "orders")
			target := embedded(t, "sales", "orders")
			fill(t, source, "sales", sampleRecords()...)
			fill(t, target, "sales", append(sampleRecords(), kgo.Record{Value: []byte("other")})...)
			declare(t, target, "sales", own)
			declare(t, target, "sales", row.other)

			found := mustRun(t, source, target, "sales,orders", "")
			require.False(t, found.Equal)
			require.Equal(t, row.fanIn, found.Difference == "", found)
			require.Equal(t, row.fanIn, len(found.NotCompared) == 1, found)
			_, err := run(t, source, target, "sales", "")
			require.Equal(t, row.fanIn, err != nil, err)

			fill(t, target, "orders", sampleRecords()...)
			require.Contains(t, mustRun(t, source, target, "sales,orders", "").Difference, "orders-0")
		})
	}
}

func TestDifferenceHasAWarningIfTheLineageIsUnknown(t *testing.T) {
	t.Parallel()
	source := embedded(t, "sales")
	target := embedded(t, "sales")
	fill(t, target, "sales", sampleRecords()...)
	require.Empty(t, mustRun(t, source, target, "sales", "").Warnings)

	target.ControlKey(kmsg.ListGroups.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		target.KeepControl()
		resp := req.ResponseKind().(*kmsg.ListGroupsResponse)
		resp.ErrorCode = kerr.ClusterAuthorizationFailed.Code
		return resp, nil, true
	})
	found := mustRun(t, source, target, "sales", "")
	require.NotEmpty(t, found.Difference)
	require.Len(t, found.Warnings, 1)
}

// The source partitions 0 and 2 share a target partition.
func TestModuloLeavesOnlySharedPartitionsUncompared(t *testing.T) {
	t.Parallel()
	const modulo = "topics: {partition_mismatch: modulo}"
	source := embedded(t)
	target := embedded(t, "sales")
	require.NoError(t, source.CreateTopic("sales", 3, nil))
	fill(t, source, "sales", append(sampleRecords(), kgo.Record{Partition: 2})...)
	fill(t, target, "sales", append(sampleRecords(), kgo.Record{Partition: 0})...)

	found := mustRun(t, source, target, "sales", modulo)
	require.False(t, found.Equal)
	require.Empty(t, found.Difference)
	require.Len(t, found.NotCompared, 1)
	require.Equal(t, 1, found.Partitions)
	require.Zero(t, found.Skipped)

	fill(t, target, "sales", kgo.Record{Partition: 1})
	require.Contains(t, mustRun(t, source, target, "sales", modulo).Difference, "sales-1")
}
