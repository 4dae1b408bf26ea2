package groups

import (
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
)

func TestPurgingGroups(t *testing.T) {
	t.Parallel()
	for topic, want := range map[string][]string{
		"my-app-count-repartition":                                  {"my", "my-app", "my-app-count"},
		"app-join-subscription-registration-topic":                  {"app", "app-join"},
		"app-join-subscription-response-topic":                      {"app", "app-join"},
		"app-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-0000000014-topic": {"app"},
		"app-count-changelog":                                       nil,
		"app-repartition-orders":                                    nil,
		"repartition":                                               nil,
	} {
		require.Equal(t, want, PurgingGroups(topic), topic)
		require.Equal(t, want != nil, IsRepartition(topic), topic)
	}
}

// Regression test: a purge also deleted the records that an application or another route had written between the copies.
func TestPurgeDeletesOnlyCopies(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		log      string // one letter for each record: c is a copy, and x is from another producer
		returned route.Offset
		want     route.Offset
		err      error
	}{
		"only copies":             {log: "ccccc", want: 4},
		"between the copies":      {log: "ccxcc", want: 2, err: ErrNotACopy},
		"before the copies":       {log: "xcccc", want: 0, err: ErrNotACopy},
		"after the purged copies": {log: "ccccxc", want: 4},
		"before a failback":       {log: "cxxcc", returned: 3, want: 4},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := route.Partition{Topic: "app-count-repartition"}
			fake := kfaketest.NewCluster(t, kfake.SeedTopics(1, p.Topic))

			producers := map[rune]*kgo.Client{}
			for _, letter := range "cx" {
				producers[letter] = kfaketest.NewClient(t, fake, kgo.ProducerLinger(0))
			}
			var checkpoint offsets.Checkpoint
			for _, letter := range row.log {
				record := &kgo.Record{Topic: p.Topic, Value: []byte("v")}
				require.NoError(t, producers[letter].ProduceSync(t.Context(), record).FirstErr())
				if letter == 'c' {
					checkpoint.ProducerID = record.ProducerID
					checkpoint.TargetOffset = route.Offset(record.Offset + 1)
					checkpoint.Sequence++
				}
			}

			cfg := cluster.Config{Name: "target", Bootstrap: fake.ListenAddrs()}
			client, err := NewClient(cfg, time.Minute, hclog.NewNullLogger())
			require.NoError(t, err)
			t.Cleanup(client.Close)
			purge := Purge{Before: 4, Checkpoint: checkpoint, Returned: row.returned}
			require.ErrorIs(t, client.PurgeCopies(t.Context(), map[route.Partition]Purge{p: purge}), row.err)
			require.EqualValues(t, row.want, fake.PartitionInfo(p.Topic, 0).LogStartOffset)
		})
	}
}
