package cluster_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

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

// startCluster starts a controller and the given number of workers in a new Helix cluster.
func startCluster(t *testing.T, workers int) (l *lab, b *controllerProcess, all []*worker) {
	t.Helper()
	l = &lab{kafka: kafkatest.Shared(t, kafkatest.Kafka3), zookeeper: kafkatest.SharedZooKeeper(t), cluster: strings.ToLower(t.Name())}
	b = newController(t, l, "boss", l.zookeeper.Addr())
	b.start(t)
	for i := range workers {
		id := fmt.Sprintf("w_%d", i+1)
		w := newWorker(t, id, workerConfig(l, id, l.zookeeper.Addr()))
		w.start(t)
		all = append(all, w)
	}
	for _, w := range all {
		w.ready(t)
	}
	return l, b, all
}

// owners returns the worker of each partition of a topic, as reported by the controller.
func (b *controllerProcess) owners(t *testing.T, topic string) map[int]string {
	t.Helper()
	var list struct {
		Items []struct {
			Partition int    `json:"partition"`
			Worker    string `json:"worker"`
		} `json:"items"`
	}
	if code, body := get(t, b.base+"/api/v1/partitions?limit=1000&topic="+topic); code == http.StatusOK {
		require.NoError(t, json.Unmarshal([]byte(body), &list))
	}
	ids := map[int]string{}
	for _, p := range list.Items {
		ids[p.Partition] = p.Worker
	}
	return ids
}

// TestC12RepeatedMoves moves partitions between workers through the API under load. Every record must be mirrored
// exactly once.
func TestC12RepeatedMoves(t *testing.T) {
	t.Parallel()
	l, b, workers := startCluster(t, 3)
	const topic, parts = "moved", 12
	l.kafka.CreateTopic(t, topic, parts, nil)
	f := l.startFeed(t, topic, 1000)
	b.post(t, "/topics", fmt.Sprintf(`{"topic":%q,"numPartitions":%d}`, topic, parts), http.StatusOK)
	b.caughtUp(t, topic)
	want := b.owners(t, topic)
	require.Len(t, want, parts)
	for i := range rounds(5, 50) {
		p := i % parts
		next := workers[rand.IntN(len(workers))]
		for next.id == want[p] {
			next = workers[rand.IntN(len(workers))]
		}
		want[p] = next.id
		code, response := b.send(t, http.MethodPost, fmt.Sprintf("/api/v1/topics/%s/partitions/%d/move", topic, p), fmt.Sprintf(`{"worker":%q}`, next.id))
		require.Equal(t, http.StatusAccepted, code, response)
		sleep(t, 100*time.Millisecond)
	}
	require.Eventually(t, func() bool { return maps.Equal(b.owners(t, topic), want) }, startTimeout, 50*time.Millisecond, "not all partitions have moved")
	written := f.end(t)
	b.caughtUp(t, topic)
	l.requireCopy(t, topic, written)
	for _, w := range workers {
		w.stop(t)
	}
	l.requireCopy(t, topic, written)
}

// partitionCounts returns the controller's metric of partitions by state.
func (b *controllerProcess) partitionCounts(t *testing.T) map[string]string {
	t.Helper()
	states := map[string]string{}
	_, body := get(t, b.base+"/metrics")
	for _, found := range regexp.MustCompile(`causeway_controller_partitions\{[^}]*state="(\w+)"\} (\S+)\n`).FindAllStringSubmatch(body, -1) {
		states[found[1]] = found[2]
	}
	return states
}

// ends returns a topic's log end offsets, indexed by partition, or nil if any partition is unavailable.
func (l *lab) ends(t *testing.T, topic string) (all []int64) {
	t.Helper()
	list, err := kadm.NewClient(l.kafka.Client(t)).ListEndOffsets(t.Context(), topic)
	require.NoError(t, err)
	if list.Error() != nil {
		return nil
	}
	for p := range int32(len(list[topic])) {
		end, _ := list.Lookup(topic, p)
		all = append(all, end.Offset)
	}
	return all
}

// advance waits until every partition of a topic has grown past its former log end offset, and returns the time that
// took.
func (l *lab) advance(t *testing.T, topic string, former []int64, within time.Duration) time.Duration {
	t.Helper()
	for started := time.Now(); ; sleep(t, 100*time.Millisecond) {
		behind := len(former)
		for p, end := range l.ends(t, topic) {
			if end > former[p] {
				behind--
			}
		}
		if behind == 0 {
			return time.Since(started)
		}
		require.Less(t, time.Since(started), within, "%d of %d partitions do not advance", behind, len(former))
	}
}

// TestC9AllPartitionsAdvanceAfterEachKill repeatedly kills one of three workers. Every partition must advance soon
// after each kill.
func TestC9AllPartitionsAdvanceAfterEachKill(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	l, b, workers := startCluster(t, 3)
	l.connect(t)
	const topic = "deaths"
	parts := rounds(60, 300)
	l.kafka.CreateTopic(t, topic, parts, nil)
	// The broker blocks on disk I/O when it writes the first index entry of a partition, which stalls all requests.
	// Mirror some records first, so that this does not affect the measurement.
	kafkatest.Load(t, l.kafka.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: 20 * parts, ValueBytes: 1000, Codec: "none", BatchBytes: 4 << 10})
	b.post(t, "/topics", fmt.Sprintf(`{"topic":%q,"numPartitions":%d}`, topic, parts), http.StatusOK)
	b.caughtUp(t, topic)
	f := l.startFeed(t, topic, 3*parts)
	within := startTimeout // a generous limit, because other tests run on the machine at the same time
	if testkit.Long() {
		within = 15 * time.Second
	}
	for round := range rounds(2, 20) {
		w := workers[rand.IntN(len(workers))]
		w.kill(t)
		l.awaitGone(t, w.id)
		w.start(t)
		took := l.advance(t, topic+".copy", l.ends(t, topic+".copy"), within)
		t.Logf("round %d: all %d advance after %v", round, parts, took.Round(10*time.Millisecond))
	}
	want := map[string]string{"all": strconv.Itoa(parts), "online": strconv.Itoa(parts), "offline": "0", "error": "0"}
	for deadline := time.Now().Add(startTimeout); !maps.Equal(b.partitionCounts(t), want); sleep(t, 200*time.Millisecond) {
		require.True(t, time.Now().Before(deadline), "the controller reports partitions that are not online: %v", b.partitionCounts(t))
	}
	written := f.end(t)
	b.caughtUp(t, topic)
	l.requireCopy(t, topic, written)
	for _, w := range workers {
		w.stop(t)
	}
}
