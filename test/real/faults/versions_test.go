package faults_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// The test mirrors between Kafka 3 and Kafka 4 clusters. Both an independent consumer and `causeway verify` must report
// that the target equals the source. `causeway verify` must also detect a single missing record.
func TestEveryPairOfVersions(t *testing.T) { //nolint:tparallel // the pairs run sequentially because they are expensive
	t.Parallel()
	records := testkit.Size(10_000, 2_000_000)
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
			flags := routeFlags(pair.src.Bootstrap(), pair.dst.Bootstrap(), topic, "--rename", "{topic}.copy")
			m := newMirror(t, "mirror", flags...)
			m.Start()
			m.API().AwaitCaughtUp(topic)
			m.Stop()
			pair.src.RequireCopy(t, pair.dst, topic, topic+".copy", int64(records))

			verify := append([]string{"causeway", "verify"}, flags...)
			harness.Run(t, verify...).OK(t)
			pair.src.Load(t, topic, records, 1)
			result := harness.Run(t, append(verify, "--timeout", "200ms")...) // how long verify waits for the missing record
			require.Equal(t, 1, result.Code, result)
		})
	}
}
