package connector

import (
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
)

func TestEndOffsetOfAFormerLeaderIsNotConfirmed(t *testing.T) {
	t.Parallel()
	source := kfaketest.NewCluster(t, kfake.NumBrokers(3), kfake.SeedTopics(1, "t"))
	client, err := wire.NewClient(cluster.Config{Name: "src", Bootstrap: source.ListenAddrs()}, hclog.NewNullLogger())
	require.NoError(t, err)
	t.Cleanup(client.Close)
	parts := []route.Partition{{Topic: "t"}}
	end := client.ConfirmedLogEnds(t.Context(), parts)[parts[0]]
	require.NoError(t, end.Err)
	require.Zero(t, end.Offset)

	// Only the successor knows of its election. The former leader still responds to ListOffsets.
	successor := (source.LeaderFor("t", 0) + 1) % 3
	response, err := client.Request(t.Context(), successor, kmsg.NewPtrMetadataRequest())
	require.NoError(t, err)
	elected := &response.(*kmsg.MetadataResponse).Topics[0].Partitions[0]
	elected.Leader = successor
	elected.LeaderEpoch++
	source.ControlKey(kmsg.Metadata.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		source.KeepControl()
		return response, nil, source.CurrentNode() == successor
	})
	require.ErrorContains(t, client.ConfirmedLogEnds(t.Context(), parts)[parts[0]].Err, "the replica on broker")
}
