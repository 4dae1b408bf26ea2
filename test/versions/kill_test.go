package versions_test

import (
	"os/exec"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// Each old release is mirrored to and from Kafka 4 by the real program, which also creates the target topic.
func TestOldReleasesAreMirroredThroughAKill(t *testing.T) {
	testkit.Integration(t)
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
			src, dst, topic := kafkatest.Shared(t, pair[0]), kafkatest.Shared(t, pair[1]), kafkatest.Name(t, "t")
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
			runCauseway(t, "check", slices.Concat(flags, []string{"--state", "state"})...)

			// Nothing is committed before the kill, so the second process must find all copied records on the target.
			withState := slices.Concat(flags, []string{"--state", t.TempDir(), "--commit-interval", "1h"})
			killed, api := startMirror(t, withState)
			runCauseway(t, "wait", "--api", api, "--topic", topic, "--lag", "0", "--timeout", "2m")
			load(1000)
			require.NoError(t, killed.Kill())
			load(300)
			group := kafkatest.Name(t, "g")
			_, api = startMirror(t, slices.Concat(withState, []string{"--commit-interval", "100ms", "--groups", group, "--sync-interval", "1s"}))
			runCauseway(t, "wait", "--api", api, "--topic", topic, "--lag", "0", "--timeout", "2m")

			d := kafkatest.Compare(t, src.Bootstrap(), dst.Bootstrap(), topic, topic)
			require.True(t, d.Equal(), d.String())
			require.EqualValues(t, written, d.Records)
			runCauseway(t, "verify", flags...)
			requireGroupSynced(t, src, dst, group, topic)
			if pair[0] == kafkatest.Kafka0 {
				requireKeepsAllRecords(t, dst, topic)
				plan := runCauseway(t, "sync", "plan", "--api", api, "-o", "json")
				require.Contains(t, plan, cluster.ErrUnsupported.Error())
				require.NotContains(t, plan, `"blocked"`)
			}
		})
	}
}

// requireGroupSynced commits an offset on the source and waits for it on the target. The topics have equal offsets.
func requireGroupSynced(t *testing.T, src, dst *kafkatest.Cluster, group, topic string) {
	t.Helper()
	const offset = 7
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, offset, -1)
	from, to := kadm.NewClient(src.Client(t)), kadm.NewClient(dst.Client(t))
	require.Eventually(t, func() bool { // both requests fail while a coordinator starts
		if from.CommitAllOffsets(t.Context(), group, offsets) != nil {
			return false
		}
		synced, err := to.FetchOffsets(t.Context(), group)
		return err == nil && synced[topic][0].At == offset
	}, 2*time.Minute, 5*pollTick)
}

// requireKeepsAllRecords checks the topic that is created for a source without DescribeConfigs.
func requireKeepsAllRecords(t *testing.T, k *kafkatest.Cluster, topic string) {
	t.Helper()
	described, err := kadm.NewClient(k.Client(t)).DescribeTopicConfigs(t.Context(), topic)
	require.NoError(t, err)
	configs := map[string]string{}
	for _, c := range described[0].Configs {
		configs[c.Key] = c.MaybeValue()
	}
	require.Subset(t, configs, map[string]string{"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1"})
}

// runCauseway runs a command, which must succeed, and returns its output.
func runCauseway(t *testing.T, command string, flags ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), program, append([]string{command}, flags...)...).CombinedOutput()
	require.NoError(t, err, "%s: %s", command, out)
	return string(out)
}

// startMirror starts a mirror, and returns it with the address of its API.
func startMirror(t *testing.T, flags []string) (p *kafkatest.Program, api string) {
	t.Helper()
	p = kafkatest.NewProgram("mirror", t.TempDir(), append([]string{program, "run", "--listen", "127.0.0.1:0"}, flags...)...)
	require.NoError(t, p.Start())
	t.Cleanup(func() {
		require.NoError(t, p.Kill())
		t.Log(p.Log())
	})
	address := regexp.MustCompile(`http://127\.0\.0\.1:[0-9]+`)
	require.Eventually(t, func() bool { return address.MatchString(p.Log()) }, time.Minute, pollTick)
	return p, address.FindString(p.Log())
}
