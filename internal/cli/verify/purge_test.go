package verify

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

// The source has 4 records, and the target has deleted some of their copies.
func TestVerifyAllowsAPurgeOnTheTargetOnlyAfterACutover(t *testing.T) {
	t.Parallel()
	const topic = "app-count-repartition"
	for name, row := range map[string]struct {
		deleted, committed     int64
		reversed, wrong, equal bool
	}{
		"some records":       {deleted: 2, committed: 2, reversed: true, equal: true},
		"all records":        {deleted: 4, committed: 4, reversed: true, equal: true},
		"unread records":     {deleted: 2, committed: 1, reversed: true},
		"a different record": {deleted: 3, committed: 3, reversed: true, wrong: true},
		"without a cutover":  {deleted: 2, committed: 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source := embedded(t)
			target := embedded(t, topic)
			copies := sampleRecords()[:4]
			require.NoError(t, source.CreateTopic(topic, 2, map[string]string{"retention.ms": "-1"}))
			if row.wrong {
				copies[3].Value = []byte("wrong")
			}
			fill(t, source, topic, append([]kgo.Record{{}}, sampleRecords()[:4]...)...)
			fill(t, target, topic, append([]kgo.Record{{}}, copies...)...)
			require.NoError(t, source.DeleteRecords(topic, 0, 1))
			require.NoError(t, target.DeleteRecords(topic, 0, 1+row.deleted))
			client, err := kgo.NewClient(kgo.SeedBrokers(target.ListenAddrs()...))
			require.NoError(t, err)
			defer client.Close()
			var offsets kadm.Offsets
			offsets.AddOffset(topic, 0, 1+row.committed, -1)
			require.NoError(t, kadm.NewClient(client).CommitAllOffsets(t.Context(), "app", offsets))
			found := runWith(t, [2]*kfake.Cluster{source, target}, topic, Config{Reversed: row.reversed})
			require.Equal(t, row.equal, found.Difference == "", found)
		})
	}
}
