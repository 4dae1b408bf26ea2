package faults_test

import (
	"net/http"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestTombstonesThatTheLogCleanerHasRemovedAreReported(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	const topic, keys, deleted = "expiring", 100, 40
	k.CreateTopic(t, topic, 1, map[string]string{
		"cleanup.policy": "compact", "segment.ms": "200", "min.cleanable.dirty.ratio": "0.01", "delete.retention.ms": "100",
	})
	site := kafkatest.NewSite(t, k.Bootstrap())
	write := func(count int, value []byte) {
		var records []*kgo.Record
		for n := range count {
			records = append(records, &kgo.Record{Topic: topic, Key: []byte(strconv.Itoa(n)), Value: value})
		}
		site.Send(records...)
	}
	roll := func() { site.Send(&kgo.Record{Topic: topic, Key: []byte("tick"), Value: []byte("v")}) }

	write(keys, []byte("v"))
	m := mirrorWithin(t, k, topic)
	m.Start()
	m.API().AwaitCaughtUp(topic)
	require.NotContains(t, m.API().Body("/api/v1/status"), `"keys_`)
	m.Stop()

	write(deleted, nil)
	testkit.AwaitTrue(t, func() bool {
		roll() // the active segment is never compacted
		return !slices.Contains(site.Values(topic), "")
	}, "the log cleaner has not removed the tombstones")
	m.Start()
	awaitDiffering := func(want float64) {
		testkit.AwaitTrue(t, func() bool {
			roll() // keeps the log cleaner busy on both topics
			got, known := m.API().LookupMetric("causeway_keys_differing{")
			return known && got == want
		}, "%v keys must differ", want)
	}
	awaitDiffering(deleted)
	m.API().AwaitBody("/api/v1/status", http.StatusOK, `"keys_differ"`)

	write(deleted, nil)
	awaitDiffering(0)
}
