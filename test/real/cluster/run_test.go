package cluster_test

import (
	"fmt"
	"maps"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// deployment runs processes on the Kafka backend. They reach the source through a proxy, and the target directly.
type deployment struct {
	*lab

	topic, group string
	started      int
}

func newDeployment(t *testing.T, partitions int) *deployment {
	t.Helper()
	d := &deployment{
		lab:   &lab{kafka: kafkatest.Shared(t, kafkatest.Kafka4), cluster: kafkatest.Name(t, "mirror")},
		topic: kafkatest.Name(t, "orders"), group: kafkatest.Name(t, "billing"),
	}
	d.kafka.CreateTopic(t, d.topic, partitions, nil)
	return d
}

// start starts a program. All processes have the same configuration.
func (d *deployment) start(t *testing.T, command ...string) *harness.Process {
	t.Helper()
	d.started++
	p := harness.NewProcess(t, fmt.Sprint(command[0], d.started), command...)
	p.Configure(fmt.Sprintf(`route:
  source: {bootstrap: [%s]}
  target: {bootstrap: [%s]}
  topics: {include: [%s], rename: "{topic}.copy"}
  sync: {groups: {include: [%s], interval: 200ms}}
worker: {memory: 128MiB}
coordination: {backend: kafka, name: %s, session_timeout: 6s}
server: {listen: "127.0.0.1:0"}
`, d.brokers(), strings.Join(d.kafka.Bootstrap(), ", "), d.topic, d.group, d.cluster))
	p.Start()
	return p
}

// awaitSpread waits until each of the processes mirrors a share of the partitions, and no other process has any. It
// returns the processes with the leader first.
func (d *deployment) awaitSpread(t *testing.T, step string, all ...*harness.Process) []*harness.Process {
	t.Helper()
	leader := 0
	testkit.Await(t, func() error {
		ids := map[string]bool{}
		owning := map[string]bool{}
		for i, p := range all {
			s := statusOf(p)
			if !s.Route.Healthy {
				return fmt.Errorf("%s: the status of %s is %+v", step, p.Name, s)
			}
			ids[s.ID] = true
			if s.ID == s.Leader {
				leader = i
			}
		}
		for _, owner := range owners(all[0], d.topic) {
			owning[owner] = true
		}
		if !maps.Equal(ids, owning) {
			return fmt.Errorf("%s: the processes are %v, but the owners are %v", step, ids, owning)
		}
		return nil
	})
	all[0], all[leader] = all[leader], all[0]
	return all
}

func TestRunSurvivesTheLossOfAnyAndAllProcesses(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	d := newDeployment(t, 6)
	run := func() *harness.Process { return d.start(t, "causeway", "run") }
	load := d.startFeed(t, d.topic, 500)
	all := d.awaitSpread(t, "first start", run(), run(), run())

	all[0].Kill()
	all = d.awaitSpread(t, "kill -9 of the leader", all[1:]...)
	all = d.awaitSpread(t, "replacement", append(all, run())...)
	all[0].Stop()
	all = d.awaitSpread(t, "SIGTERM to the leader", all[1:]...)
	all = d.awaitSpread(t, "second replacement", append(all, run())...)
	all[1].API().AwaitCaughtUp(d.topic)
	for _, p := range all {
		p.Kill()
	}
	all = d.awaitSpread(t, "kill -9 of all", run(), run(), run())
	written := load.End()
	all[1].API().AwaitCaughtUp(d.topic)
	d.requireCopy(t, d.topic, written)
}

func TestRunSyncsGroupsAndTranslatesOffsetsWithoutTheSource(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	d := newDeployment(t, 1)
	kafkatest.Load(t, d.kafka.Bootstrap(), kafkatest.LoadOptions{Topic: d.topic, Records: 100, TxnRecords: 10})
	first := d.start(t, "causeway", "run")
	first.API().AwaitCaughtUp(d.topic)
	const record = 75 // seven transaction markers precede it on the source
	offset := kafkatest.Records(t, d.kafka.Bootstrap(), d.topic)[0][record].Offset
	require.NotEqualValues(t, record, offset)

	d.kafka.CommitOffset(t, d.group, d.topic, offset)
	d.kafka.AwaitCommittedOffset(t, d.group, d.topic+".copy", record)

	first.Stop()
	d.kafka.Broker(0).Proxy().Refuse()
	second := d.start(t, "causeway", "run")
	translated := fmt.Sprintf(`"target_offset":%d`, record)
	path := fmt.Sprintf("/api/v1/offsets/translate?topic=%s&partition=0&offset=%d", d.topic, offset)
	second.API().AwaitBody(path, http.StatusOK, translated, `"exact":true`)
	// The state is not exact, because the group may have read further.
	second.API().AwaitBody("/api/v1/groups/"+d.group, http.StatusOK, translated, `"state":"earlier"`, `"skips":0`)
}

func TestWorkerAndControllerProgramsCoordinateThroughKafka(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	d := newDeployment(t, 2)
	d.kafka.Load(t, d.topic, 0, 100)
	leader := d.start(t, "causeway-controller")
	first := d.start(t, "causeway-worker")
	leader.API().AwaitCaughtUp(d.topic)
	second := d.start(t, "causeway-worker")
	first.Stop()
	d.kafka.Load(t, d.topic, 100, 100)
	awaitShare(second, d.topic, 2)
	d.requireCopy(t, d.topic, 200)
	leader.Stop()
}
