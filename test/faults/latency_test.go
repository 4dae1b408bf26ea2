package faults_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// TestC27ThroughputWithHighLatency runs two mirrors on the same load of up to 50 MB/s. One mirror has a round-trip time
// of 100 ms to one of its clusters and must keep up with the other. The comparison is relative, so it also holds on a
// slow machine.
func TestC27ThroughputWithHighLatency(t *testing.T) {
	testkit.Integration(t)
	testkit.Alone(t)
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	const oneWay = 50 * time.Millisecond
	k.Broker(0).Proxy().SetDelay(oneWay)
	// The minimum throughput for each partition count, as a fraction of the throughput without added latency.
	least := map[int]float64{1: 0.8, 32: 0.9}
	if !testkit.Long() {
		// Require less throughput here, because the measurement is short and the broker's JVM runs with limited JIT
		// compilation.
		least = map[int]float64{1: 0.4, 32: 0.4}
	}
	for side, addrs := range sides(k) {
		for partitions, share := range least {
			if !testkit.Long() && (side == "source") != (partitions == 32) {
				// Without CAUSEWAY_LONG, test only a slow source with 32 partitions and a slow target with 1 partition.
				continue
			}
			t.Run(fmt.Sprintf("%s/%d", side, partitions), func(t *testing.T) { //nolint:paralleltest // parallel subtests would distort each other's throughput
				topic := fmt.Sprintf("distant-%s-%d", side, partitions)
				k.CreateTopic(t, topic, partitions, nil)
				near := newMirrorProcess(t, "near", routeFlags(k.Bootstrap(), k.Bootstrap(), topic, "--rename", "{topic}.near")...)
				far := newMirrorProcess(t, "far", routeFlags(addrs.src, addrs.dst, topic, "--rename", "{topic}.far")...)
				for _, m := range []*mirrorProcess{near, far} {
					m.start(t)
					m.awaitMirroring(t, k, topic)
				}
				const rate, size = 50_000, 1000 // records per second, bytes per record
				const settling = 2              // seconds of warm-up, in which both mirrors measure their latency
				enough := int64(rounds(150_000, 1_500_000))
				// Each group of records takes at least a second to produce.
				f := feedWithPause(t, k.Bootstrap(), 0, func(step int) kafkatest.LoadOptions {
					return kafkatest.LoadOptions{Topic: topic, First: step * rate, Records: rate, Rate: rate, ValueBytes: size, BatchBytes: 64 << 10}
				})
				sleep(t, settling*time.Second)
				was := []int64{near.acked(t, topic), far.acked(t, topic)}
				started := time.Now()
				for near.acked(t, topic)-was[0] < enough {
					require.Less(t, time.Since(started), catchUpTimeout, "timed out; the near mirror has mirrored %d records", near.acked(t, topic)-was[0])
					sleep(t, 100*time.Millisecond)
				}
				copied := []int64{near.acked(t, topic) - was[0], far.acked(t, topic) - was[1]}
				took := time.Since(started)
				written := f.end(t)
				mbps := func(records int64) float64 { return float64(records*size) / 1e6 / took.Seconds() }
				t.Logf("near %.1f MB/s, far %.1f MB/s; one 1 MiB request per round trip would be %.1f MB/s", mbps(copied[0]), mbps(copied[1]), (1<<20)/1e6/(2*oneWay).Seconds())
				require.GreaterOrEqual(t, float64(copied[1]), share*float64(copied[0]), "records mirrored in %v, far compared with near", took)
				far.caughtUp(t, topic)
				far.stop(t)
				requireCopy(t, k.Bootstrap(), k.Bootstrap(), topic, topic+".far", written)
			})
		}
	}
}

// acked returns the sum of the acknowledged offsets of a topic's partitions.
func (m *mirrorProcess) acked(t *testing.T, topic string) (sum int64) {
	t.Helper()
	for _, p := range m.partitions(t, topic) {
		sum += p.Acked
	}
	return sum
}
