package faults_test

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// The test mirrors between Kafka 3 and Kafka 4 clusters. Both an independent consumer and `causeway verify` must report
// that the target equals the source. `causeway verify` must also detect a single missing record.
func TestEveryPairOfVersions(t *testing.T) { //nolint:tparallel // the pairs run sequentially because they are expensive
	t.Parallel()
	records := 30_000
	if testkit.Long() {
		records = 2_000_000
	}
	old, recent := kafkatest.Shared(t, kafkatest.Kafka3), kafkatest.Shared(t, kafkatest.Kafka4)
	for _, pair := range []struct {
		name     string
		src, dst *kafkatest.Cluster
	}{
		{"3-to-3", old, old},
		{"3-to-4", old, recent},
		{"4-to-3", recent, old},
	} {
		t.Run(pair.name, func(t *testing.T) {
			topic := "pair-" + pair.name
			pair.src.CreateTopic(t, topic, 8, nil)
			kafkatest.Load(t, pair.src.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: records, Headers: 1})
			m := newMirrorProcess(t, "mirror", routeFlags(pair.src.Bootstrap(), pair.dst.Bootstrap(), topic, "--rename", "{topic}.copy")...)
			m.start(t)
			m.caughtUp(t, topic)
			m.stop(t)
			requireCopy(t, pair.src.Bootstrap(), pair.dst.Bootstrap(), topic, topic+".copy", int64(records))

			verify := []string{
				"verify", "--source", strings.Join(pair.src.Bootstrap(), ","), "--target", strings.Join(pair.dst.Bootstrap(), ","), "--topics", topic,
				"--rename", "{topic}.copy",
			}
			out, err := exec.CommandContext(t.Context(), program, verify...).CombinedOutput()
			require.NoError(t, err, string(out))
			kafkatest.Load(t, pair.src.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: 1, First: records})
			short := slices.Concat(verify, []string{"--timeout", "1s"}) // how long verify waits for the missing record
			out, err = exec.CommandContext(t.Context(), program, short...).CombinedOutput()
			var exit *exec.ExitError
			require.ErrorAs(t, err, &exit, string(out))
			require.Equal(t, 1, exit.ExitCode(), string(out))
		})
	}
}
