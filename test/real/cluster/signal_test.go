package cluster_test

import (
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// TestSecondSignalExitsImmediately sends SIGTERM while the target is unresponsive. The worker leaves the cluster, so
// that other workers can take its partitions, and keeps draining. A second SIGTERM must terminate it immediately.
func TestSecondSignalExitsImmediately(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.lead(t)
	target := kafkatest.Shared(t, kafkatest.Kafka4)
	topic := "second-signal"
	l.kafka.CreateTopic(t, topic, 1, nil)
	w := l.newWorker(t, "one",
		"dst, bootstrap: ["+l.brokers(), "dst, bootstrap: ["+target.ProxyBootstrap()[0],
		"memory: 128MiB", "memory: 128MiB, shutdown_timeout: 1h")
	w.Start()
	l.assign(t, topic, 1, "one")
	w.API().AwaitReady()
	l.kafka.Load(t, topic, 0, 100)
	awaitShare(w, topic, 1)
	target.Broker(0).Proxy().Blackhole()
	l.kafka.Load(t, topic, 100, 1000)

	testkit.AwaitTrue(t, func() bool { return w.API().Metric("causeway_in_flight_requests{") > 0 })
	w.Signal(syscall.SIGTERM)
	w.API().AwaitState(topic, 1, "draining")
	l.awaitGone(t, "one")
	require.Contains(t, w.Log(), "drain_incomplete")
	require.True(t, w.Running(), "the worker must keep waiting for its in-flight requests")
	w.Signal(syscall.SIGTERM)
	require.Equal(t, -1, w.AwaitExit(), "the signal must terminate the process")
}

// Each process must exit with code 0 while the outage lasts. Package operations checks the time limit on a simulated clock.
func TestShutdownDuringAnOutageSucceeds(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	faults := map[string]func(*kafkatest.Proxy){"refused": (*kafkatest.Proxy).Refuse, "unresponsive": (*kafkatest.Proxy).Blackhole}
	for backend, commands := range map[string][][]string{
		"local":     {{"causeway", "run"}},
		"kafka":     {{"causeway", "run"}, {"causeway", "run"}},
		"zookeeper": {{"causeway-controller"}, {"causeway-worker"}},
	} {
		for name, fault := range faults {
			t.Run(backend+"-"+name, func(t *testing.T) {
				t.Parallel()
				if name == "refused" {
					testkit.LongOnly(t)
				}
				d := newManyRoutes(t, backend)
				d.broker = d.kafka.ProxyBootstrap()[0]
				d.worker = "commit_interval: 1h, shutdown_timeout: 2s"
				links := []*kafkatest.Proxy{d.kafka.Broker(0).Proxy()}
				if d.zookeeper != nil {
					links = append(links, d.zookeeper.Proxy())
					d.backend = strings.Replace(d.backend, d.zookeeper.Addr(), d.zookeeper.Proxy().Addr(), 1)
				}
				var all []*harness.Process
				for _, command := range commands {
					all = append(all, d.start(t, command...))
				}
				d.awaitStates(t, all[0], map[string]status.State{"one": status.StateMirroring, "two": status.StateMirroring})
				d.startFeed(t, d.topics["one"], 100)
				d.kafka.AwaitGrowth(t, d.topics["one"]+".copy")

				for _, link := range links {
					fault(link)
				}
				// The shutdown then has an event to store, in addition to the checkpoints.
				testkit.AwaitTrue(t, func() bool {
					return strings.Contains(all[len(all)-1].Log(), "type="+string(events.RouteDegraded))
				})
				for _, p := range all {
					p.Signal(syscall.SIGTERM)
				}
				for _, p := range all {
					require.Equal(t, 0, p.AwaitExit(), "exit code of %s", p.Name)
				}
			})
		}
	}
}
