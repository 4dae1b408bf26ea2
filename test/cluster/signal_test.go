package cluster_test

import (
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kafkatest"
)

// TestSecondSignalExitsImmediately sends SIGTERM while the target is unresponsive. The worker leaves the cluster, so
// that other workers can take its partitions, and keeps draining. A second SIGTERM must terminate it immediately.
func TestSecondSignalExitsImmediately(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	target := kafkatest.Shared(t, kafkatest.Kafka4)
	topic := "second-signal"
	l.kafka.CreateTopic(t, topic, 1, nil)
	file := workerConfig(l, "one", l.zookeeper.Addr())
	own := "{name: dst, bootstrap: [" + l.brokers() + "]}"
	require.Contains(t, file, own)
	w := newWorker(t, "one", strings.Replace(file, own, "{name: dst, bootstrap: ["+strings.Join(target.ProxyBootstrap(), ", ")+"]}", 1))
	w.start(t)
	l.assign(t, topic, 1, "one")
	w.ready(t)
	kafkatest.Load(t, l.kafka.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: 100})
	w.caughtUp(t, topic, 1)
	target.Broker(0).Proxy().Blackhole()
	kafkatest.Load(t, l.kafka.Bootstrap(), kafkatest.LoadOptions{Topic: topic, First: 100, Records: 100_000})

	inFlight := regexp.MustCompile(`(?m)^causeway_in_flight_requests\{.*\} [1-9]`)
	require.Eventually(t, func() bool { _, body := get(t, w.api(t)+"/metrics"); return inFlight.MatchString(body) }, startTimeout, poll)
	started := time.Now()
	require.NoError(t, syscall.Kill(w.run.Pid(), syscall.SIGTERM))
	require.Eventually(t, func() bool { return w.states(t)["draining"] == 1 }, stopTimeout, poll)
	l.awaitGone(t, "one")
	t.Logf("left the cluster %v after the first signal", time.Since(started))
	require.Less(t, time.Since(started), 15*time.Second, "the worker left too late, so its drained partitions would have had no owner") // takes 3 s on an idle machine
	require.Contains(t, w.log(), "drain_incomplete")
	require.True(t, w.run.Running(), "the worker must keep waiting for its in-flight requests")
	require.NoError(t, syscall.Kill(w.run.Pid(), syscall.SIGTERM))
	require.Eventually(t, func() bool { return !w.run.Running() }, stopTimeout/8, poll)
	require.Equal(t, -1, w.run.ExitCode(), "the signal must terminate the process")
}
