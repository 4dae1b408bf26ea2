package faults_test

import (
	"maps"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/testkit"
	"github.com/causeway-mirror/causeway/test/kafkatest"
)

// rounds returns long in long runs and short otherwise.
func rounds(short, long int) int {
	if testkit.Long() {
		return long
	}
	return short
}

// kafkaVersions returns the Kafka versions to test, by name: both major versions in long runs, and only the given
// version in short runs.
func kafkaVersions(short string) map[string]string {
	all := map[string]string{"kafka 3": kafkatest.Kafka3, "kafka 4": kafkatest.Kafka4}
	if !testkit.Long() {
		maps.DeleteFunc(all, func(_, version string) bool { return version != short })
	}
	return all
}

func TestC11KilledAtRandomInstants(t *testing.T) {
	t.Parallel()
	for name, version := range kafkaVersions(kafkatest.Kafka3) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			k := kafkatest.Shared(t, version)
			const topic = "killed"
			k.CreateTopic(t, topic, 5, nil)
			m := newMirrorProcess(t, "mirror", routeFlags(k.Bootstrap(), k.Bootstrap(), topic, "--rename", "{topic}.copy")...)
			m.start(t)
			m.awaitMirroring(t, k, topic)
			m.kill(t)
			// A backlog of many small batches makes the first kills hit a mirror that runs at full speed.
			backlog := kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{
				Topic: topic, Records: rounds(150_000, 1_000_000), First: 800_000_000, ValueBytes: 60, BatchBytes: 1 << 10,
			})
			f := startFeed(t, k.Bootstrap(), topic, 4000)
			commits := []string{"5s", "50ms", "500ms", "1h"}
			n := rounds(10, 100)
			for round := range n {
				m.start(t, "--commit-interval", commits[round%len(commits)])
				if round%2 == 0 {
					m.api(t) // in the other rounds, the kill may hit the startup
				}
				randomDelay(t, []time.Duration{300 * time.Millisecond, 1500 * time.Millisecond}[round*2/n])
				m.kill(t)
			}
			written := f.end(t) + backlog.Committed
			m.start(t)
			m.caughtUp(t, topic)
			requireCopy(t, k.Bootstrap(), k.Bootstrap(), topic, topic+".copy", written)
			m.stop(t)
			requireCopy(t, k.Bootstrap(), k.Bootstrap(), topic, topic+".copy", written)
		})
	}
}

func TestC11TerminatedUnderLoad(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	const topic = "terminated"
	k.CreateTopic(t, topic, 4, nil)
	m := newMirrorProcess(t, "mirror", routeFlags(k.Bootstrap(), k.Bootstrap(), topic, "--rename", "{topic}.copy")...)
	f := startFeed(t, k.Bootstrap(), topic, 4000)
	var slowest, slowestStart time.Duration
	for range rounds(10, 50) {
		started := time.Now()
		m.start(t)
		m.api(t)
		slowestStart = max(slowestStart, time.Since(started))
		randomDelay(t, time.Second)
		slowest = max(slowest, m.stop(t))
	}
	written := f.end(t)
	m.start(t)
	m.caughtUp(t, topic)
	m.stop(t)
	requireCopy(t, k.Bootstrap(), k.Bootstrap(), topic, topic+".copy", written)
	t.Logf("slowest start %v, slowest stop %v", slowestStart, slowest)
	require.Less(t, slowest, 15*time.Second, "shutdown must be fast while the brokers are responsive")
}
