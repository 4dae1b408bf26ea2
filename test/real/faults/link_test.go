package faults_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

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
					proxy := k.Broker(0).Proxy()
					addrs := map[string][]string{"source": k.Bootstrap(), "target": k.Bootstrap()}
					addrs[side] = k.ProxyBootstrap()
					topic := "cut-" + side
					k.CreateTopic(t, topic, 4, nil)
					m := newMirror(t, "mirror", routeFlags(addrs["source"], addrs["target"], topic,
						"--rename", "{topic}.copy", "--commit-interval", "300ms")...)
					m.Start()
					awaitMirroring(t, m, k, topic)
					f := startFeed(t, k, topic, 4000)
					for round := range testkit.Size(10, 200) {
						if round%5 == 4 {
							m.API().AwaitCaughtUp(topic) // the mirror must also make progress between faults
						}
						// The delay ensures that requests are in flight when the connections are cut.
						proxy.SetDelay(rand.N(20 * time.Millisecond))
						randomDelay(t, 300*time.Millisecond)
						proxy.Cut()
					}
					proxy.SetDelay(0)
					proxy.Blackhole()
					testkit.Sleep(t.Context(), testkit.Size(time.Second, time.Minute))
					require.NoError(t, proxy.Heal())
					k.AwaitGrowth(t, topic+".copy")
					proxy.Refuse()
					randomDelay(t, time.Second)
					require.NoError(t, proxy.Heal())
					written := f.End()
					m.API().AwaitCaughtUp(topic)
					m.Stop()
					k.RequireCopy(t, k, topic, topic+".copy", written)
				})
			}
		})
	}
}

// stopWithUnresponsiveTarget stops the process while the target does not respond. The process must exit anyway. After
// a restart, it must find out which in-flight batches the target stored.
func stopWithUnresponsiveTarget(t *testing.T, k *kafkatest.Cluster) {
	t.Helper()
	const topic = "dark"
	k.CreateTopic(t, topic, 4, nil)
	m := newMirror(t, "mirror", routeFlags(k.Bootstrap(), k.ProxyBootstrap(), topic, "--rename", "{topic}.copy")...)
	m.Configure("worker: {shutdown_timeout: 500ms}\n")
	m.Start()
	awaitMirroring(t, m, k, topic)
	proxy := k.Broker(0).Proxy()
	written := int64(0)
	for _, disrupt := range []func(){proxy.HoldResponses, proxy.Blackhole, proxy.Refuse} {
		f := startFeed(t, k, topic, 2000)
		k.AwaitGrowth(t, topic+".copy")
		disrupt()
		k.AwaitGrowth(t, topic)
		written += f.End() // unacknowledged records accumulate until the producer stops
		m.Stop()
		require.NoError(t, proxy.Heal())
		m.Start()
		m.API().AwaitCaughtUp(topic)
	}
	m.Stop()
	k.RequireCopy(t, k, topic, topic+".copy", written)
}
