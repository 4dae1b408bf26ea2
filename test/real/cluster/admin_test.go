package cluster_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// smallCluster has one controller and one worker, which mirror a topic with two partitions.
type smallCluster struct {
	*lab

	controller *harness.Process
	worker     *harness.Process
	topic      string
}

func newSmallCluster(t *testing.T, topic string) *smallCluster {
	t.Helper()
	l := newLab(t)
	l.connect(t)
	d := &smallCluster{lab: l, controller: l.newController(t, "boss"), worker: l.newWorker(t, "one"), topic: topic}
	d.kafka.CreateTopic(t, topic, 2, nil)
	d.kafka.CreateTopic(t, topic+".copy", 2, nil)
	d.controller.Start()
	d.worker.Start()
	d.worker.API().AwaitReady()
	addTopic(d.controller, topic)
	// The controller rejects a command for one partition until it has seen the worker, and has assigned the partition.
	d.controller.API().AwaitPartitions(topic, 2, func(p harness.Partition) bool { return p.Worker != "" })
	return d
}

// request sends an admin request for the topic, or for a path under it, and requires status 202.
func (d *smallCluster) request(method, subpath, body string) {
	d.controller.API().Require(http.StatusAccepted, method, "/api/v1/topics/"+d.topic+subpath, body)
}

func (d *smallCluster) load(t *testing.T, first, records int) {
	t.Helper()
	kafkatest.Load(t, d.kafka.Bootstrap(), kafkatest.LoadOptions{Topic: d.topic, First: first, Records: records, ValueBytes: 1000, Codec: "none", BatchBytes: 4 << 10})
}

// awaitCopied waits until the target has the given number of records, and fails if it has more.
func (d *smallCluster) awaitCopied(t *testing.T, records int64) {
	t.Helper()
	kafkatest.AwaitRecords(t, d.kafka.Bootstrap(), d.topic+".copy", records)
	d.controller.API().AwaitCaughtUp(d.topic)
	require.Equal(t, records, d.kafka.RecordCount(t, d.topic+".copy"))
}

// hasPendingCommands reports whether ZooKeeper contains any admin command that has not been executed.
func (d *smallCluster) hasPendingCommands(t *testing.T) bool {
	t.Helper()
	names, err := d.session.Children(t.Context(), "/"+d.cluster+"/PROPERTYSTORE/causeway/commands", nil)
	if err != nil {
		require.ErrorIs(t, err, helix.ErrNotFound)
	}
	return len(names) > 0
}

// TestPartitionIsResetByItsWorker resets a partition to the earliest offset, first while its worker is running and then
// while the worker is stopped. After each reset, the partition must be mirrored again exactly once, and an event must
// report the reset.
func TestPartitionIsResetByItsWorker(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	d := newSmallCluster(t, "reset-by-worker")
	const records = 1000
	d.load(t, 0, records)
	d.awaitCopied(t, records)
	first := d.kafka.EndOffsets(t, d.topic)[0]

	d.request(http.MethodPost, "/partitions/0/reset", `{"to":"earliest"}`)
	d.awaitCopied(t, records+first)
	testkit.AwaitTrue(t, func() bool { return !d.hasPendingCommands(t) }, "the command is still pending")
	for _, kind := range []string{"checkpoint_overridden", "duplicates_possible"} {
		reason := d.worker.API().AwaitEvent(kind, d.topic).Reason
		require.Regexp(t, fmt.Sprintf(`\b%d\b`, first), reason, "the event names the previous offset")
	}

	// With no worker running, the command stays pending. It is executed once, although the worker starts twice.
	d.worker.Stop()
	d.request(http.MethodPost, "/partitions/0/reset", `{"to":"earliest"}`)
	testkit.AwaitTrue(t, func() bool { return d.hasPendingCommands(t) })
	d.worker.Start()
	testkit.AwaitTrue(t, func() bool { return !d.hasPendingCommands(t) })
	d.worker.Stop()
	d.worker.Start()
	d.load(t, records, records)
	d.awaitCopied(t, 2*records+2*first)

	// The command is also executed once if the worker is killed while executing it.
	d.request(http.MethodPost, "/partitions/0/reset", `{"to":0}`)
	testkit.Sleep(t.Context(), 30*time.Millisecond)
	d.crash(t, d.worker)
	d.worker.Start()
	second := d.kafka.EndOffsets(t, d.topic)[0]
	d.awaitCopied(t, 2*records+2*first+second)

	// The controller rejects an invalid offset, partition or topic.
	api := d.controller.API()
	path := "/api/v1/topics/" + d.topic + "/partitions/0/reset"
	require.Contains(t, api.Require(http.StatusUnprocessableEntity, http.MethodPost, path, `{"to":1000000}`), "1000000")
	for _, subpath := range []string{d.topic + "/partitions/2", "nowhere/partitions/0"} {
		api.Require(http.StatusNotFound, http.MethodPost, "/api/v1/topics/"+subpath+"/reset", `{"to":"latest"}`)
	}
}

// TestLimitsAndPausesSurviveRestarts checks that a rate limit and a pause stay in effect after the worker is killed,
// until they are removed.
func TestLimitsAndPausesSurviveRestarts(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	d := newSmallCluster(t, "limits-hold")
	const records = 1400 // at the limit, they take longer than testkit.Timeout
	d.request(http.MethodPut, "/limits", `{"records_per_second":5}`)
	d.request(http.MethodPost, "/partitions/1/pause", "")
	d.request(http.MethodPost, "/pause", "")
	d.controller.API().AwaitState(d.topic, 2, "paused")
	d.crash(t, d.worker)
	d.load(t, 0, records)
	d.worker.Start()
	d.worker.API().AwaitState(d.topic, 1, "paused") // the controller takes the paused partition offline
	unpaused := d.topic + "-not"                    // the worker copies this topic, so it had the time to copy the paused one too
	d.kafka.CreateTopic(t, unpaused, 1, nil)
	d.kafka.Load(t, unpaused, 0, 10)
	addTopic(d.controller, unpaused)
	d.controller.API().AwaitCaughtUp(unpaused)
	require.Zero(t, d.kafka.RecordCount(t, d.topic+".copy"), "records were mirrored during the pause")

	// Resuming the topic does not resume a partition that was paused individually.
	d.request(http.MethodPost, "/resume", "")
	d.controller.API().AwaitBody("/api/v1/partitions", http.StatusOK, string(status.RateLimited))
	d.kafka.AwaitGrowth(t, d.topic+".copy")
	require.Equal(t, "paused", d.controller.API().Partitions(d.topic)[1].State)
	copied := d.kafka.EndOffsets(t, d.topic+".copy")
	require.Less(t, copied[0], int64(records/2), "all records were mirrored despite the limit")
	require.Zero(t, copied[1], "the paused partition was mirrored")

	d.request(http.MethodPut, "/limits", `{"records_per_second":0}`)
	d.request(http.MethodPost, "/partitions/1/resume", "")
	d.controller.API().AwaitCaughtUp(d.topic)
	d.requireCopy(t, d.topic, records)
}
