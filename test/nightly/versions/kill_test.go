package versions_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

// Each old release is mirrored to and from Kafka 4 by the real program, which also creates the target topic.
func TestOldReleasesAreMirroredThroughAKill(t *testing.T) {
	t.Parallel()
	for _, pair := range [][2]string{
		{kafkatest.Kafka0, kafkatest.Kafka4},
		{kafkatest.Kafka1, kafkatest.Kafka4},
		{kafkatest.Kafka2, kafkatest.Kafka4},
		{kafkatest.Kafka4, kafkatest.Kafka1},
		{kafkatest.Kafka4, kafkatest.Kafka2},
	} {
		t.Run(pair[0]+"-to-"+pair[1], func(t *testing.T) {
			t.Parallel()
			src := broker(t, pair[0])
			dst := broker(t, pair[1])
			topic := kafkatest.Name(t, "t")
			src.CreateTopic(t, topic, 3, nil)
			written := 0
			load := func(records int) {
				for _, codec := range []string{"none", "gzip", "snappy", "lz4"} {
					kafkatest.Load(t, src.Bootstrap(), kafkatest.LoadOptions{Topic: topic, First: written, Records: records, Codec: codec, BatchBytes: 8 << 10})
					written += records
				}
			}
			flags := []string{"--source", src.Bootstrap()[0], "--target", dst.Bootstrap()[0], "--topics", topic}
			load(300)
			harness.Run(t, slices.Concat([]string{"causeway", "check", "--state", "state"}, flags)...).OK(t)

			// Nothing is committed before the kill, so the second process must find all copied records on the target.
			m := harness.NewProcess(t, "mirror", "causeway", "run", "--state", "state", "--listen", "127.0.0.1:0")
			m.Args = append(m.Args, flags...)
			m.Start("--commit-interval", "1h")
			m.API().AwaitCaughtUp(topic)
			load(1000)
			m.Kill()
			load(300)
			group := kafkatest.Name(t, "g")
			m.Start("--commit-interval", "100ms", "--groups", group, "--sync-interval", "1s")
			m.API().AwaitCaughtUp(topic)

			src.RequireCopy(t, dst, topic, topic, int64(written))
			harness.Run(t, append([]string{"causeway", "verify"}, flags...)...).OK(t)
			src.CommitOffset(t, group, topic, 7)
			dst.AwaitCommittedOffset(t, group, topic, 7) // the topics have equal offsets
			if pair[0] == kafkatest.Kafka0 {
				// The source has no DescribeConfigs, so the target topic must keep all records.
				for key, want := range map[string]string{"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1"} {
					require.Equal(t, want, dst.TopicConfig(t, topic, key), key)
				}
				plan := m.API().CLI("sync", "plan", "-o", "json").OK(t)
				require.Contains(t, plan, errclass.ErrUnsupported.Error())
				require.NotContains(t, plan, `"blocked"`)
			}
		})
	}
}
