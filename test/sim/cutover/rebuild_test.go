package cutover

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/status"
)

// ownConfigs returns the configs that are set on a topic itself.
func (s *site) ownConfigs(topic string) map[string]string {
	s.t.Helper()
	described, err := s.Admin.DescribeTopicConfigs(s.t.Context(), topic)
	require.NoError(s.t, err)
	configs := map[string]string{}
	for _, c := range described[0].Configs {
		if c.Source == kmsg.ConfigSourceDynamicTopicConfig {
			configs[c.Key] = c.MaybeValue()
		}
	}
	return configs
}

func timestampsOf(records []*kgo.Record) (all []int64) {
	for _, r := range records {
		all = append(all, r.Timestamp.UnixMilli())
	}
	return all
}

func TestRebuildExportsWhatTheStandbyLacksAndKeepsTheSettings(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.route = "start: latest"
		w.topics += ", rules: [{match: orders, transform: {add_headers: {origin: a}}}]"
		configs := map[string]string{"segment.ms": "3600000", "message.timestamp.type": "LogAppendTime"}
		require.NoError(t, w.a.fake.CreateTopic("orders", 1, configs))
		history := w.a.transact("orders")
		m := w.run()
		m.caughtUp()
		mirrored := w.a.produce("orders", 3)
		m.failOverEarly()
		stranded := w.a.produce("orders", 2)
		_, err := w.b.Admin.CreatePartitions(t.Context(), 1, "orders")
		require.NoError(t, err)
		w.b.alter("orders", "retention.ms", "86400000")

		refused := m.command("failback", "--rebuild", "--accept", "stranded_records", "--yes")
		require.ErrorContains(t, refused.Err(), string(status.OnlyCopy))
		require.Equal(t, slices.Concat(history, mirrored, stranded), w.a.Values("orders"))

		file := filepath.Join(t.TempDir(), "unique.jsonl")
		var plan cutover.Plan
		require.NoError(t, json.Unmarshal(m.succeed("failback", "--rebuild", "--export-stranded", file, "--yes", "-o", "json"), &plan))
		require.Subset(t, codes(plan.Warnings), []status.Code{status.TopicRebuilt, status.PartitionsAdded, status.CopiesMayExpire})
		require.Len(t, plan.UniqueRecords, 2)
		require.Equal(t, slices.Concat(history, stranded), valuesInExport(t, file))

		w.a.AwaitValues("orders", mirrored)
		require.Equal(t, timestampsOf(w.b.Records("orders")), timestampsOf(w.a.Records("orders")))
		m.promoteAndReverse()
		require.Subset(t, w.a.ownConfigs("orders"), configs)

		// In the other direction, the headers that the route has added are no loss.
		w.a.Reconnect() // the earlier client has the ID of the deleted topic
		w.b.AwaitValues("orders", slices.Concat(mirrored, w.a.produce("orders", 1)))
		m.promoteAndReverse()
		m.do(cutover.Promote)
		require.Empty(t, m.complete(request{Kind: cutover.Failback, Rebuild: true}).UniqueRecords)
	})
}

func TestRebuildOfAReplacedSourceNeedsAllTopicsPromoted(t *testing.T) {
	simulate(t, func(_ *testing.T, w *world) {
		w.a.create("orders", 1)
		w.a.create("other", 1)
		m := w.run()
		m.caughtUp()
		m.do(cutover.Promote, "orders")
		w.replace(w.a)
		m.refuses(status.NotPromoted, request{Kind: cutover.Failback, Rebuild: true, Topics: []string{"orders"}})
	})
}
