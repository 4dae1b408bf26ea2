package connector

import (
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
)

func TestOffsetIsRefinedByContentOnlyIfTheRecordIsUnique(t *testing.T) {
	t.Parallel()
	fake := kfaketest.NewCluster(t, kfake.SeedTopics(1, "source", "target"))
	producer := kfaketest.NewClient(t, fake)
	client, err := wire.NewClient(cluster.Config{Name: "c", Bootstrap: fake.ListenAddrs()}, hclog.NewNullLogger())
	require.NoError(t, err)
	t.Cleanup(client.Close)
	write := func(topic, values string) logscan.Log {
		for value := range strings.FieldsSeq(values) {
			record := &kgo.Record{Topic: topic, Value: []byte(value), Timestamp: time.UnixMilli(1)}
			require.NoError(t, producer.ProduceSync(t.Context(), record).FirstErr())
		}
		log, err := logscan.Open(t.Context(), client, route.Partition{Topic: topic}, false)
		require.NoError(t, err)
		return log
	}

	// Each log lacks some records, as after compaction.
	search := lookup{source: &logscan.Source{Log: write("source", "a b c d e c f")}, target: write("target", "b d d c"), confirmed: true}
	id, _, err := producer.ProducerID(t.Context())
	require.NoError(t, err)
	search.from = offsets.Checkpoint{SourceOffset: 7, TargetOffset: 4, ProducerID: id, ProducerEpoch: 1}
	for source, want := range map[route.Offset]route.Offset{1: 0, 2: route.NoOffset, 3: route.NoOffset, 4: route.NoOffset, 5: 3} {
		got, err := search.refine(t.Context(), source)
		require.NoError(t, err)
		require.Equal(t, want, got, "source offset %d", source)
	}
}
