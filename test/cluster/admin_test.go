package cluster_test

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/test/kafkad"
	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// send sends one request to the controller.
func (b *controllerProcess) send(t *testing.T, method, path, body string) (code int, response string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, b.base+path, strings.NewReader(body))
	require.NoError(t, err)
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return resp.StatusCode, string(text)
}

// partitionStates queries the API at the given base URL. It returns the states of a topic's partitions and the sum of
// their acknowledged offsets.
func partitionStates(t *testing.T, base, topic string) (states []string, acked int64) {
	t.Helper()
	var list struct {
		Items []struct {
			State string `json:"state"`
			Acked int64  `json:"acked"`
		} `json:"items"`
	}
	code, body := get(t, base+"/api/v1/partitions?topic="+topic)
	if code == http.StatusOK {
		require.NoError(t, json.Unmarshal([]byte(body), &list))
	}
	for _, p := range list.Items {
		states = append(states, p.State)
		acked += max(p.Acked, 0)
	}
	return states, acked
}

// smallCluster has one controller and one worker, which mirror a topic with two partitions.
type smallCluster struct {
	*lab

	zkSession  *helix.Session
	controller *controllerProcess
	worker     *worker
	topic      string
}

func newSmallCluster(t *testing.T, topic string, limit int) *smallCluster {
	t.Helper()
	l := &lab{kafka: kafkatest.Shared(t, kafkatest.Kafka3), zookeeper: kafkatest.SharedZooKeeper(t), cluster: strings.ToLower(t.Name())}
	d := &smallCluster{lab: l, worker: newWorker(t, "one", workerConfig(l, "one", l.zookeeper.Addr())), topic: topic}
	var err error
	d.zkSession, err = helix.Open(t.Context(), helix.Config{
		ZooKeeper: l.zookeeper.Addr(), Cluster: helix.Cluster(l.cluster), SessionTimeout: time.Minute,
	}, hclog.NewNullLogger())
	require.NoError(t, err)
	t.Cleanup(d.zkSession.Close)
	ports, err := kafkad.FreePorts(1)
	require.NoError(t, err)
	// The controller uses the worker's configuration with a different port.
	file := strings.ReplaceAll(workerConfig(l, "boss", l.zookeeper.Addr()), "127.0.0.1:0", kafkad.Loopback(ports[0])) + "controller: {id: boss, lag_interval: 1s}\n"
	d.controller = &controllerProcess{worker: newWorker(t, "boss", file), base: "http://" + kafkad.Loopback(ports[0])}
	d.kafka.CreateTopic(t, topic, 2, nil)
	d.kafka.CreateTopic(t, topic+".copy", 2, map[string]string{"max.message.bytes": strconv.Itoa(limit)})
	d.controller.start(t)
	d.worker.start(t)
	d.worker.ready(t)
	d.controller.post(t, "/topics", fmt.Sprintf(`{"topic":%q,"numPartitions":2}`, topic), http.StatusOK)
	return d
}

// copied returns the number of records in the target topic.
func (d *smallCluster) copied(t *testing.T) (sum int64) {
	t.Helper()
	ends, err := kadm.NewClient(d.kafka.Client(t)).ListEndOffsets(t.Context(), d.topic+".copy")
	require.NoError(t, err)
	require.NoError(t, ends.Error())
	ends.Each(func(o kadm.ListedOffset) { sum += o.Offset })
	return sum
}

// request sends an admin request for the topic, or for a path under it, and requires status 202.
func (d *smallCluster) request(t *testing.T, method, subpath, body string) {
	t.Helper()
	code, response := d.controller.send(t, method, "/api/v1/topics/"+d.topic+subpath, body)
	require.Equal(t, http.StatusAccepted, code, response)
}

func (d *smallCluster) load(t *testing.T, first, records int) {
	t.Helper()
	kafkatest.Load(t, d.kafka.Bootstrap(), kafkatest.LoadOptions{Topic: d.topic, First: first, Records: records, ValueBytes: 1000, Codec: "none", BatchBytes: 4 << 10})
}

// awaitCopied waits until the target has the given number of records, and fails if it has more.
func (d *smallCluster) awaitCopied(t *testing.T, records int64) {
	t.Helper()
	kafkatest.AwaitRecords(t, d.kafka.Bootstrap(), d.topic+".copy", records, catchUpTimeout)
	d.controller.caughtUp(t, d.topic)
	require.Equal(t, records, d.copied(t))
}

// hasPendingCommands reports whether ZooKeeper contains any admin command that has not been executed.
func (d *smallCluster) hasPendingCommands(t *testing.T) bool {
	t.Helper()
	names, err := d.zkSession.Children(t.Context(), "/"+d.cluster+"/PROPERTYSTORE/causeway/commands", nil)
	if err != nil {
		require.ErrorIs(t, err, helix.ErrNotFound)
	}
	return len(names) > 0
}

// TestPartitionIsResetByItsWorker resets a partition to the earliest offset, first while its worker is running and then
// while the worker is stopped. After each reset, the partition must be mirrored again exactly once, and an event must
// report the reset.
func TestPartitionIsResetByItsWorker(t *testing.T) {
	t.Parallel()
	d := newSmallCluster(t, "reset-by-worker", 1<<20)
	const records = 1000
	d.load(t, 0, records)
	d.awaitCopied(t, records)
	ends, err := kadm.NewClient(d.kafka.Client(t)).ListEndOffsets(t.Context(), d.topic)
	require.NoError(t, err)
	first, _ := ends.Lookup(d.topic, 0)

	d.request(t, http.MethodPost, "/partitions/0/reset", `{"to":"earliest"}`)
	d.awaitCopied(t, records+first.Offset)
	require.Eventually(t, func() bool { return !d.hasPendingCommands(t) }, startTimeout, 20*time.Millisecond, "the command is still pending")
	for _, kind := range []string{"checkpoint_overridden", "duplicates_possible"} {
		_, body := get(t, d.worker.api(t)+"/api/v1/events?type="+kind)
		require.Contains(t, body, `"topic":"reset-by-worker"`)
		require.Regexp(t, fmt.Sprintf(`"reason":"[^"]*\b%d\b`, first.Offset), body, "the event names the previous offset")
	}

	// With no worker running, the command stays pending. It is executed once, although the worker starts twice.
	d.worker.stop(t)
	d.request(t, http.MethodPost, "/partitions/0/reset", `{"to":"earliest"}`)
	require.Eventually(t, func() bool { return d.hasPendingCommands(t) }, startTimeout, poll)
	d.worker.start(t)
	require.Eventually(t, func() bool { return !d.hasPendingCommands(t) }, startTimeout, 20*time.Millisecond)
	d.worker.stop(t)
	d.worker.start(t)
	d.load(t, records, records)
	d.awaitCopied(t, 2*records+2*first.Offset)

	// The command is also executed once if the worker is killed while executing it.
	d.request(t, http.MethodPost, "/partitions/0/reset", `{"to":0}`)
	sleep(t, 30*time.Millisecond)
	d.worker.kill(t)
	d.worker.start(t)
	ends, err = kadm.NewClient(d.kafka.Client(t)).ListEndOffsets(t.Context(), d.topic)
	require.NoError(t, err)
	second, _ := ends.Lookup(d.topic, 0)
	d.awaitCopied(t, 2*records+2*first.Offset+second.Offset)

	// The controller rejects an invalid offset, partition or topic.
	code, response := d.controller.send(t, http.MethodPost, "/api/v1/topics/"+d.topic+"/partitions/0/reset", `{"to":1000000}`)
	require.Equal(t, http.StatusUnprocessableEntity, code)
	require.Contains(t, response, "1000000")
	for _, subpath := range []string{d.topic + "/partitions/2", "nowhere/partitions/0"} {
		code, response = d.controller.send(t, http.MethodPost, "/api/v1/topics/"+subpath+"/reset", `{"to":"latest"}`)
		require.Equal(t, http.StatusNotFound, code, response)
	}
}

// TestHaltedPartitionIsRetriedAtOnce checks that a retry request takes effect before the worker's own retry timer.
func TestHaltedPartitionIsRetriedAtOnce(t *testing.T) {
	testkit.Alone(t)
	d := newSmallCluster(t, "retried-at-once", 3000)
	cl := d.kafka.Client(t, kgo.DefaultProduceTopic(d.topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	require.NoError(t, cl.ProduceSync(t.Context(), &kgo.Record{Value: make([]byte, 10_000), Partition: 1}).FirstErr())
	require.Eventually(t, func() bool { return d.worker.states(t)["halted"] == 1 }, startTimeout, 20*time.Millisecond)
	changed, err := kadm.NewClient(cl).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "max.message.bytes", Value: new("100000")}}, d.topic+".copy")
	require.NoError(t, err)
	require.NoError(t, changed[0].Err)
	require.Eventually(t, func() bool {
		d.request(t, http.MethodPost, "/partitions/1/retry", "")
		return d.worker.states(t)["mirroring"] == 2
	}, 5*time.Second, 500*time.Millisecond, "the retry request had no effect (the worker's own timer takes twice as long)")
	d.awaitCopied(t, 1)
}

// TestLimitsAndPausesSurviveRestarts checks that a rate limit and a pause stay in effect after the worker is killed,
// until they are removed.
func TestLimitsAndPausesSurviveRestarts(t *testing.T) {
	t.Parallel()
	d := newSmallCluster(t, "limits-hold", 1<<20)
	const limit, records = 100, 20_000
	d.request(t, http.MethodPut, "/limits", fmt.Sprintf(`{"records_per_second":%d}`, limit))
	d.load(t, 0, records)
	slow := func() { // waits until the measured record rate is near the rate limit
		t.Helper()
		for deadline := time.Now().Add(startTimeout); ; {
			started := time.Now()
			_, before := partitionStates(t, d.worker.api(t), d.topic)
			sleep(t, 3*time.Second)
			_, after := partitionStates(t, d.worker.api(t), d.topic)
			require.Less(t, after, int64(records), "all records were mirrored despite the limit")
			if after > before && float64(after-before)/time.Since(started).Seconds() < 3*limit {
				return
			}
			require.True(t, time.Now().Before(deadline), "%d records after %d in %v", after, before, time.Since(started))
		}
	}
	slow()
	d.worker.kill(t)
	d.worker.start(t)
	slow()

	// A paused topic makes no progress, even on a worker that starts after the pause.
	d.request(t, http.MethodPost, "/partitions/1/pause", "")
	d.request(t, http.MethodPost, "/pause", "")
	paused := func(base string) func() bool {
		return func() bool {
			states, _ := partitionStates(t, base, d.topic)
			return strings.Join(states, " ") == "paused paused"
		}
	}
	require.Eventually(t, paused(d.controller.base), startTimeout, 20*time.Millisecond)
	d.request(t, http.MethodPut, "/limits", `{"records_per_second":0}`)
	d.worker.kill(t)
	d.worker.start(t)
	require.Eventually(t, func() bool { return d.worker.states(t)["paused"] == 1 }, startTimeout, 20*time.Millisecond)
	held := d.copied(t)
	sleep(t, 2*time.Second)
	require.Equal(t, held, d.copied(t), "records were mirrored during the pause")

	// Resuming the topic does not resume a partition that was paused individually.
	d.request(t, http.MethodPost, "/resume", "")
	require.Eventually(t, func() bool {
		states, _ := partitionStates(t, d.controller.base, d.topic)
		return strings.Join(states, " ") == "mirroring paused"
	}, startTimeout, 20*time.Millisecond)
	require.Eventually(t, func() bool { return maps.Equal(map[string]int{"mirroring": 1}, d.worker.states(t)) }, startTimeout, poll)
	d.request(t, http.MethodPost, "/partitions/1/resume", "")
	d.controller.caughtUp(t, d.topic)
	d.requireCopy(t, d.topic, records)
}
