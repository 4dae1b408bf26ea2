package faults_test

import (
	"maps"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// rounds returns the number of test iterations: the argument "long" if CAUSEWAY_LONG=1 is set, and the argument "short"
// otherwise.
func rounds(short, long int) int {
	if testkit.Long() {
		return long
	}
	return short
}

// kafkaVersions returns the Kafka versions to test, by name: both major versions with CAUSEWAY_LONG=1, and otherwise
// only the given version.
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
			// A backlog of many small batches ensures that the mirror is running at full speed when it is first killed.
			backlog := kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{
				Topic: topic, Records: rounds(150_000, 1_000_000), First: 800_000_000, ValueBytes: 60, BatchBytes: 1 << 10,
			})
			f := startFeed(t, k.Bootstrap(), topic, 4000)
			commits := []string{"5s", "50ms", "500ms", "1h"}
			n := rounds(10, 100)
			for round := range n {
				m.start(t, "--commit-interval", commits[round%len(commits)])
				if round%2 == 0 {
					// Wait for startup only in every second iteration, so that the other kills can happen during
					// startup.
					m.api(t)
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
