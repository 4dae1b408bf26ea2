package faults_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// spillingMirror is a mirror that spills to disk while its target is down. The test deletes the source records, so that
// the spill files hold the only copy.
type spillingMirror struct {
	*harness.Process

	topic, to string
}

func newSpillingMirror(t *testing.T, src, dst *kafkatest.Cluster, topic string, id int) *spillingMirror {
	t.Helper()
	s := &spillingMirror{topic: topic, to: topic + ".copy"}
	s.Process = newMirror(t, topic, routeFlags(src.Bootstrap(), dst.Bootstrap(), topic, "--rename", "{topic}.copy", "--commit-interval", "300ms",
		"--spill-max", "8GiB", "--memory", "64MiB")...)
	// Disable retention on the target topic, which would otherwise inherit the source's short retention.
	s.Configure(fmt.Sprintf("route: {id: %d, topics: {rules: [{match: '.*', configs: {retention.ms: -1}}]}}\n", id))
	var configs map[string]string
	if testkit.Long() {
		configs = map[string]string{"retention.ms": "30000", "segment.ms": "2000"}
	}
	src.CreateTopic(t, topic, 2, configs)
	return s
}

// purge waits until the mirror has fetched all source records and then deletes them. With CAUSEWAY_LONG=1 it does
// nothing, because retention deletes the records.
func (s *spillingMirror) purge(t *testing.T, src *kafkatest.Cluster) {
	t.Helper()
	if testkit.Long() {
		return
	}
	admin := kadm.NewClient(src.Client(t))
	ends, err := admin.ListEndOffsets(t.Context(), s.topic)
	require.NoError(t, err)
	s.API().AwaitPartitions(s.topic, 2, func(p harness.Partition) bool {
		return p.Position >= ends[s.topic][p.Partition].Offset && p.SpilledBytes > 0
	})
	_, err = admin.DeleteRecords(t.Context(), ends.Offsets())
	require.NoError(t, err)
}

// awaitEmpty waits until the source topic has no records left.
func (s *spillingMirror) awaitEmpty(t *testing.T, src *kafkatest.Cluster) {
	t.Helper()
	admin := kadm.NewClient(src.Client(t))
	ends, err := admin.ListEndOffsets(t.Context(), s.topic)
	require.NoError(t, err)
	testkit.AwaitTrue(t, func() bool {
		starts, err := admin.ListStartOffsets(t.Context(), s.topic)
		empty := 0
		ends.Each(func(end kadm.ListedOffset) {
			if end.Offset > 0 && starts[s.topic][end.Partition].Offset == end.Offset {
				empty++
			}
		})
		return err == nil && empty == 2
	})
}

// TestTargetOutageLongerThanSourceRetention keeps the target down until the source has deleted its records. One mirror
// runs throughout, and another is killed during the outage. Both must deliver every record once and in order. The test
// produces 10 MB/s for three minutes.
func TestTargetOutageLongerThanSourceRetention(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	src := kafkatest.Start(t, kafkatest.Options{Version: kafkatest.Kafka3, Config: map[string]string{"log.retention.check.interval.ms": "1000"}})
	dst := kafkatest.Start(t, kafkatest.Options{Version: kafkatest.Kafka4, Heap: "256m"})
	const reference, valueBytes = "outlasting.witness", 1000
	src.CreateTopic(t, reference, 2, nil)
	mirrors := []*spillingMirror{newSpillingMirror(t, src, dst, "outlasting", 1), newSpillingMirror(t, src, dst, "outlasting.killed", 2)}
	written := 0
	write := func(records int) {
		for _, to := range []string{mirrors[0].topic, mirrors[1].topic, reference} {
			kafkatest.Load(t, src.Bootstrap(), kafkatest.LoadOptions{
				Topic: to, First: written, Records: records, ValueBytes: valueBytes, Codec: "none", BatchBytes: 32 << 10,
			})
		}
		written += records
	}
	for _, m := range mirrors { // before the first record, which the source could delete during a slow start
		m.Start()
		m.API().AwaitCaughtUp(m.topic)
	}
	write(1000)
	for _, m := range mirrors {
		m.API().AwaitCaughtUp(m.topic)
	}
	require.NoError(t, dst.Broker(0).Kill())
	down := time.Now()
	const steps = 180
	const rate = 10_000 // more data than fits into the mirrors' memory
	for step := range steps {
		write(rate)
		if step == steps/2 {
			for _, m := range mirrors {
				m.purge(t, src)
			}
			mirrors[1].Kill()
			mirrors[1].Start()
		}
		// One group of records per second, while retention deletes old records.
		testkit.Sleep(t.Context(), time.Until(down.Add(time.Duration(step+1)*time.Second)))
	}
	for _, m := range mirrors {
		m.purge(t, src)
		m.awaitEmpty(t, src)
	}
	require.NoError(t, dst.Broker(0).Start(t.Context()))
	for _, m := range mirrors {
		m.API().AwaitCaughtUp(m.topic)
		require.Empty(t, m.API().Events("range_skipped"))
		require.Empty(t, m.API().Events("duplicates_possible"))
		t.Logf("%s: peak memory %d MiB", m.topic, m.PeakMemory()>>20)
		require.Less(t, m.PeakMemory(), 64<<20, "%s exceeded its memory limit of 64 MiB", m.topic)
		m.Stop()
		d, err := kafkatest.CompareTopics(t.Context(), kafkatest.Comparison{
			Source: src.Bootstrap(), Target: dst.Bootstrap(), Topic: reference, ToTopic: m.to, IgnoreTimestamps: true,
		})
		require.NoError(t, err)
		t.Log(m.topic, d.String())
		require.True(t, d.Equal(), d.String())
		require.EqualValues(t, written, d.Records)
	}
}
