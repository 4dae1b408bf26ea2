package cluster_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// startCluster starts a controller and the given number of workers.
func (l *lab) startCluster(t *testing.T, count int) (controller *harness.Process, workers []*harness.Process) {
	t.Helper()
	controller = l.newController(t, "boss")
	controller.Start()
	for i := range count {
		w := l.newWorker(t, fmt.Sprintf("w_%d", i+1))
		w.Start()
		workers = append(workers, w)
	}
	for _, w := range workers {
		w.API().AwaitReady()
	}
	return controller, workers
}

// owners returns the worker of each partition of a topic, as reported by the controller.
func owners(controller *harness.Process, topic string) map[int]string {
	ids := map[int]string{}
	for _, p := range controller.API().Partitions(topic) {
		ids[int(p.Partition)] = p.Worker
	}
	return ids
}

// TestC12RepeatedMoves moves partitions between workers through the API under load. Every record must be mirrored
// exactly once.
func TestC12RepeatedMoves(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	b, workers := l.startCluster(t, 3)
	const topic, parts = "moved", 12
	l.kafka.CreateTopic(t, topic, parts, nil)
	f := l.startFeed(t, topic, 1000)
	addTopic(b, topic)
	b.API().AwaitCaughtUp(topic)
	want := owners(b, topic)
	require.Len(t, want, parts)
	for i := range testkit.Size(5, 50) {
		p := i % parts
		next := workers[rand.IntN(len(workers))]
		for next.Name == want[p] {
			next = workers[rand.IntN(len(workers))]
		}
		want[p] = next.Name
		path := fmt.Sprintf("/api/v1/topics/%s/partitions/%d/move", topic, p)
		b.API().Require(http.StatusAccepted, http.MethodPost, path, `{"worker":"`+next.Name+`"}`)
		testkit.Sleep(t.Context(), 100*time.Millisecond)
	}
	testkit.AwaitTrue(t, func() bool { return maps.Equal(owners(b, topic), want) }, "not all partitions have moved")
	written := f.End()
	b.API().AwaitCaughtUp(topic)
	l.requireCopy(t, topic, written)
	for _, w := range workers {
		w.Stop()
	}
	l.requireCopy(t, topic, written)
}

// TestC9AllPartitionsAdvanceAfterEachKill repeatedly kills one of three workers. Every partition must advance after each
// kill.
func TestC9AllPartitionsAdvanceAfterEachKill(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	l := newLab(t)
	l.sessionTimeout = shortSession
	b, workers := l.startCluster(t, 3)
	l.connect(t)
	const topic = "deaths"
	parts := 300
	l.kafka.CreateTopic(t, topic, parts, nil)
	addTopic(b, topic)
	b.API().AwaitCaughtUp(topic)
	f := l.startFeed(t, topic, 3*parts)
	for range 20 {
		w := workers[rand.IntN(len(workers))]
		w.Kill()
		l.awaitGone(t, w.Name)
		w.Start()
		before := l.kafka.EndOffsets(t, topic+".copy")
		testkit.Await(t, func() error {
			for p, end := range l.kafka.EndOffsets(t, topic+".copy") {
				if end == before[p] {
					return fmt.Errorf("partition %d does not advance", p)
				}
			}
			return nil
		})
	}
	for state, want := range map[string]int{"all": parts, "online": parts, "offline": 0, "error": 0} {
		series := regexp.MustCompile(fmt.Sprintf(`causeway_controller_partitions\{[^}]*state=%q\} %d\n`, state, want))
		testkit.AwaitTrue(t, func() bool { return series.MatchString(b.API().Body("/metrics")) }, "no series %s", series)
	}
	written := f.End()
	b.API().AwaitCaughtUp(topic)
	l.requireCopy(t, topic, written)
	for _, w := range workers {
		w.Stop()
	}
}
