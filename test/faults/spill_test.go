package faults_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/internal/testkit"
	"github.com/causeway-mirror/causeway/test/kafkatest"
)

// spilling is a mirror that reads on while its target is away, and how it is known that nothing but its disk has what it read.
type spilling struct {
	*mirrorer

	topic, to string
}

func newSpilling(t *testing.T, src, dst *kafkatest.Cluster, topic string, id int) *spilling {
	t.Helper()
	s := &spilling{topic: topic, to: topic + ".copy"}
	s.mirrorer = newMirrorer(t, topic, between(src.Bootstrap(), dst.Bootstrap(), topic, "--rename", "{topic}.copy", "--commit-interval", "300ms",
		"--spill-max", "8GiB")...)
	// The copy must outlast the source's short retention.
	s.args = append(s.args, "--config", s.file(t, fmt.Sprintf("route: {id: %d, sync: {configs: {overrides: {retention.ms: -1}}}}\n", id)))
	var configs map[string]string
	if testkit.Long() {
		configs = map[string]string{"retention.ms": "30000", "segment.ms": "2000"}
	}
	src.CreateTopic(t, topic, 2, configs)
	return s
}

// start overrides the memory that mirrors have in this package.
func (s *spilling) start(t *testing.T) {
	t.Helper()
	s.mirrorer.start(t, "--memory", "64MiB")
}

// purge deletes what the source has, once all of it was read. At full length that is left to retention, which waits for nobody.
func (s *spilling) purge(t *testing.T, src *kafkatest.Cluster) {
	t.Helper()
	if testkit.Long() {
		return
	}
	admin := kadm.NewClient(src.Client(t))
	ends, err := admin.ListEndOffsets(t.Context(), s.topic)
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		places, read := s.places(t, s.topic), 0
		for i, p := range places {
			if end, _ := ends.Lookup(s.topic, int32(i)); p.Position >= end.Offset && p.SpilledBytes > 0 {
				read++
			}
		}
		return read == 2
	}, caughtWithin, 50*time.Millisecond, "%s: the source is not read to its end, to disk", s.topic)
	_, err = admin.DeleteRecords(t.Context(), ends.Offsets())
	require.NoError(t, err)
}

// awaitEmpty waits until the source has no record any more.
func (s *spilling) awaitEmpty(t *testing.T, src *kafkatest.Cluster) {
	t.Helper()
	admin := kadm.NewClient(src.Client(t))
	ends, err := admin.ListEndOffsets(t.Context(), s.topic)
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		starts, err := admin.ListStartOffsets(t.Context(), s.topic)
		empty := 0
		ends.Each(func(end kadm.ListedOffset) {
			if end.Offset > 0 && starts[s.topic][end.Partition].Offset == end.Offset {
				empty++
			}
		})
		return err == nil && empty == 2
	}, caughtWithin, 200*time.Millisecond)
}

// TestOutageOfTheTargetOutlastsTheSource: the target is down for longer than the source keeps its records. One mirror runs all the time, another is
// killed in between. Each brings everything, in order, once. At full length that is 10 MB a second for three minutes.
func TestOutageOfTheTargetOutlastsTheSource(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	src := kafkatest.Shared(t, kafkatest.Kafka3)
	if testkit.Long() {
		src = kafkatest.Start(t, kafkatest.Options{Version: kafkatest.Kafka3, Config: map[string]string{"log.retention.check.interval.ms": "1000"}})
	}
	dst := kafkatest.Start(t, kafkatest.Options{Version: kafkatest.Kafka4, Heap: "256m"})
	const witness, valueBytes = "outlasting.witness", 1000
	src.CreateTopic(t, witness, 2, nil)
	mirrors := []*spilling{newSpilling(t, src, dst, "outlasting", 1), newSpilling(t, src, dst, "outlasting.killed", 2)}
	written := 0
	write := func(records int) {
		for _, to := range []string{mirrors[0].topic, mirrors[1].topic, witness} {
			kafkatest.Load(t, src.Bootstrap(), kafkatest.LoadOptions{
				Topic: to, First: written, Records: records, ValueBytes: valueBytes, Codec: "none", BatchBytes: 32 << 10,
			})
		}
		written += records
	}
	write(1000)
	for _, m := range mirrors {
		m.start(t)
		m.caughtUp(t, m.topic)
	}
	require.NoError(t, dst.Broker(0).Kill())
	down, turns, rate := time.Now(), rounds(16, 180), rounds(6000, 10_000) // more than fits into the mirrors' memory
	for turn := range turns {
		write(rate)
		if turn == turns/2 {
			for _, m := range mirrors {
				m.purge(t, src)
			}
			mirrors[1].kill(t)
			mirrors[1].start(t)
		}
		if testkit.Long() { // one turn per second, while retention deletes
			pass(t, time.Until(down.Add(time.Duration(turn+1)*time.Second)))
		}
	}
	if testkit.Long() {
		require.Less(t, time.Since(down).Seconds(), float64(turns)/0.9, "the machine has not written at the rate that the case asks for")
	}
	for _, m := range mirrors {
		m.purge(t, src)
		m.awaitEmpty(t, src)
	}
	require.NoError(t, dst.Broker(0).Start(t.Context()))
	back := time.Now()
	for _, m := range mirrors {
		m.caughtUp(t, m.topic)
		t.Logf("%s: %d MB, of which the source has nothing, are there %v after the target", m.topic, written*valueBytes/1e6, time.Since(back).Round(time.Millisecond))
		_, told := get(t, m.api(t)+"/api/v1/events")
		require.NotContains(t, told, "range_skipped")
		require.NotContains(t, told, "duplicates_possible")
		t.Logf("%s had at most %d MiB", m.topic, m.peak(t)>>20)
		require.Less(t, m.peak(t), 64<<20*4/3, "%s has 64 MiB of memory", m.topic)
		m.stop(t)
		d, err := kafkatest.CompareTopics(t.Context(), kafkatest.Comparison{
			Source: src.Bootstrap(), Target: dst.Bootstrap(), Topic: witness, ToTopic: m.to, IgnoreTimestamps: true,
		})
		require.NoError(t, err)
		t.Log(m.topic, d.String())
		require.True(t, d.Equal(), d.String())
		require.EqualValues(t, written, d.Records)
	}
}
