package faults_test

import (
	"maps"
	"testing"
	"time"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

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
			m := mirrorWithin(t, k, topic)
			m.Start()
			awaitMirroring(t, m, k, topic)
			m.Kill()
			// A backlog of many small batches ensures that the mirror is running at full speed when it is first killed.
			backlog := kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{
				Topic: topic, Records: testkit.Size(60_000, 1_000_000), First: 800_000_000, ValueBytes: 60, BatchBytes: 1 << 10,
			})
			f := startFeed(t, k, topic, 4000)
			commits := []string{"5s", "50ms", "500ms", "1h"}
			n := testkit.Size(8, 100)
			for round := range n {
				m.Start("--commit-interval", commits[round%len(commits)])
				if round%2 == 0 {
					// Wait for startup only in every second iteration, so that the other kills can happen during
					// startup.
					m.API()
				}
				randomDelay(t, []time.Duration{300 * time.Millisecond, 1500 * time.Millisecond}[round*2/n])
				m.Kill()
			}
			written := f.End() + backlog.Committed
			m.Start()
			m.API().AwaitCaughtUp(topic)
			k.RequireCopy(t, k, topic, topic+".copy", written)
			m.Stop()
			k.RequireCopy(t, k, topic, topic+".copy", written)
		})
	}
}

func TestC11TerminatedUnderLoad(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	const topic = "terminated"
	k.CreateTopic(t, topic, 4, nil)
	m := mirrorWithin(t, k, topic)
	m.Configure("worker: {shutdown_timeout: 1h}\n") // a shutdown must not wait for this while the brokers respond
	f := startFeed(t, k, topic, 4000)
	for range testkit.Size(5, 50) {
		m.Start()
		m.API()
		randomDelay(t, time.Second)
		m.Stop()
	}
	written := f.End()
	m.Start()
	m.API().AwaitCaughtUp(topic)
	m.Stop()
	k.RequireCopy(t, k, topic, topic+".copy", written)
}
