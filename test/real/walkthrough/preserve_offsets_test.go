package walkthrough_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// TestPreserveOffsets follows "Identical offsets" in docs/guides/standby.md from Kafka 3 to Kafka 4, and kills the mirror
// during the padding.
func TestPreserveOffsets(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	const start = 10_000_123
	source, target := kafkatest.Shared(t, kafkatest.Kafka3), kafkatest.Shared(t, kafkatest.Kafka4)
	topic := kafkatest.Name(t, "trades")
	// The brokers are shared with other tests, so the route must not sync all groups.
	s := newSite(t, standbyGuide, "kafka-a:9092", source.Bootstrap()[0], "kafka-b:9092", target.Bootstrap()[0],
		"orders.*", topic, `include: [".*"]`, "include: ["+topic+"]", "acls: {enabled: true}", "acls: {enabled: false}")
	s.WriteFile("causeway.yaml", s.Files["causeway.yaml"]+"  preserve_offsets: true\n")
	commands := s.Block("start")
	source.CreateTopic(t, topic, 1, nil)
	require.NoError(t, kafkatest.AdvanceLog(t.Context(), source.Bootstrap(), topic, 0, start))
	source.Load(t, topic, 0, 1000)
	s.Run(commands[0].With(localState))

	// With such small batches, the padding cannot finish before the kill.
	target.CreateTopic(t, topic, 1, map[string]string{"max.message.bytes": "150"})
	mirror := s.start("mirror", commands[1].With(localState))
	s.awaitRoute(func(r *status.Route) bool {
		p := r.Padding
		return p != nil && p.Offsets == start && p.RemainingOffsets < start && p.SecondsRemaining > 0
	})
	s.awaitRoute(func(r *status.Route) bool { return r.RecoveryPointSeconds > 0 }) // the records wait for the padding
	s.Run(harness.Step{Line: "causeway status", Output: "route default (sjc1 -> dca1): padding"})
	s.Run(command("causeway partitions list --topics " + topic))
	for _, path := range []string{"/readyz", "/api/v1/wait?timeout=10ms"} {
		require.Error(t, s.api.Get(path).Err(), path)
	}
	mirror.Kill()

	target.SetTopicConfig(t, topic, "max.message.bytes", "1048588")
	mirror.Start()
	s.awaitRoute(func(r *status.Route) bool { return r.Offsets["identical"] == 1 })
	s.step("identical-offsets")
	kafkatest.RequireSameOffsets(t, source.Bootstrap(), target.Bootstrap(), topic, topic)
	originals := kafkatest.Records(t, source.Bootstrap(), topic)[0]
	for seek, want := range map[int64]*kgo.Record{0: originals[0], start + 567: originals[567]} {
		consumer := target.Client(t, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(seek)}}))
		got := consumer.PollRecords(t.Context(), 1).Records()
		require.Len(t, got, 1)
		require.Equal(t, []any{want.Offset, want.Value}, []any{got[0].Offset, got[0].Value})
	}
}
