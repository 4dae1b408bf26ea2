package faults_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kafkatest"
)

// sides returns two pairs of source and target bootstrap addresses. One pair reaches the source through the
// fault-injecting proxy and the target directly. The other pair does the reverse.
func sides(k *kafkatest.Cluster) map[string]struct{ src, dst []string } {
	return map[string]struct{ src, dst []string }{
		"source": {k.ProxyBootstrap(), k.Bootstrap()},
		"target": {k.Bootstrap(), k.ProxyBootstrap()},
	}
}

func TestLinkCutAndBlackholed(t *testing.T) {
	t.Parallel()
	for name, version := range kafkaVersions(kafkatest.Kafka4) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			t.Run("stopped while the target is unresponsive", func(t *testing.T) {
				t.Parallel()
				stopWithUnresponsiveTarget(t, kafkatest.Shared(t, version))
			})
			for _, side := range []string{"source", "target"} {
				t.Run(side, func(t *testing.T) {
					t.Parallel()
					k := kafkatest.Shared(t, version)
					proxy, addrs := k.Broker(0).Proxy(), sides(k)[side]
					topic := "cut-" + side
					k.CreateTopic(t, topic, 4, nil)
					m := newMirrorProcess(t, "mirror", routeFlags(addrs.src, addrs.dst, topic, "--rename", "{topic}.copy", "--commit-interval", "300ms")...)
					m.start(t)
					m.awaitMirroring(t, k, topic)
					f := startFeed(t, k.Bootstrap(), topic, 4000)
					for round := range rounds(20, 200) {
						if round%5 == 4 {
							m.caughtUp(t, topic) // the mirror must also make progress between faults
						}
						// The delay ensures that requests are in flight when the connections are cut.
						proxy.SetDelay(upTo(20 * time.Millisecond))
						randomDelay(t, 400*time.Millisecond)
						proxy.Cut()
					}
					proxy.SetDelay(0)
					proxy.Blackhole()
					sleep(t, time.Duration(rounds(4, 60))*time.Second)
					require.NoError(t, proxy.Heal())
					awaitGrowth(t, k, topic+".copy")
					proxy.Refuse()
					sleep(t, time.Second)
					require.NoError(t, proxy.Heal())
					written := f.end(t)
					m.caughtUp(t, topic)
					m.stop(t)
					requireCopy(t, k.Bootstrap(), k.Bootstrap(), topic, topic+".copy", written)
				})
			}
		})
	}
}

// stopWithUnresponsiveTarget stops the process while the target does not respond. The process must exit in time. After
// a restart, it must find out which in-flight batches the target stored.
func stopWithUnresponsiveTarget(t *testing.T, k *kafkatest.Cluster) {
	t.Helper()
	const topic = "dark"
	k.CreateTopic(t, topic, 4, nil)
	config := filepath.Join(t.ArtifactDir(), "causeway.yaml")
	require.NoError(t, os.WriteFile(config, []byte("worker: {shutdown_timeout: 5s}\n"), 0o600))
	m := newMirrorProcess(t, "mirror", routeFlags(k.Bootstrap(), k.ProxyBootstrap(), topic, "--rename", "{topic}.copy", "--config", config)...)
	m.start(t)
	m.awaitMirroring(t, k, topic)
	proxy := k.Broker(0).Proxy()
	written := int64(0)
	for round, disrupt := range []func(){proxy.HoldResponses, proxy.Blackhole, proxy.Refuse} {
		f := startFeed(t, k.Bootstrap(), topic, 2000)
		awaitGrowth(t, k, topic+".copy")
		disrupt()
		awaitGrowth(t, k, topic)
		written += f.end(t) // unacknowledged records accumulate until the producer stops
		took := m.stop(t)
		t.Logf("round %d: stopped in %v", round, took)
		require.Less(t, took, 10*time.Second, "shutdown_timeout is 5s")
		require.NoError(t, proxy.Heal())
		m.start(t)
		m.caughtUp(t, topic)
	}
	m.stop(t)
	requireCopy(t, k.Bootstrap(), k.Bootstrap(), topic, topic+".copy", written)
}
