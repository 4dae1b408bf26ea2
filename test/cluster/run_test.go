package cluster_test

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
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
func (d *deployment) start(t *testing.T, program string, args ...string) *controllerProcess {
	t.Helper()
	d.started++
	w := newWorker(t, fmt.Sprint(program, d.started), fmt.Sprintf(`route:
  source: {bootstrap: [%s]}
  target: {bootstrap: [%s]}
  topics: {include: [%s], rename: "{topic}.copy"}
  sync: {groups: {include: [%s], interval: 200ms}}
worker: {memory: 128MiB}
coordination: {backend: kafka, name: %s, session_timeout: 6s}
server: {listen: "127.0.0.1:0"}
`, d.brokers(), strings.Join(d.kafka.Bootstrap(), ", "), d.topic, d.group, d.cluster))
	w.run = kafkatest.NewProgram(w.id, w.dir, slices.Concat([]string{filepath.Join(programs, program)}, args, w.args)...)
	require.NoError(t, w.run.Start())
	return &controllerProcess{worker: w, base: w.api(t)}
}

// awaitNoError polls until check succeeds, and fails the test with the last error.
func awaitNoError(t *testing.T, check func() error) {
	t.Helper()
	deadline := time.Now().Add(catchUpTimeout)
	for err := check(); err != nil; err = check() {
		require.True(t, time.Now().Before(deadline), err.Error())
		sleep(t, 100*time.Millisecond)
	}
}

// awaitSpread waits until each of the processes mirrors a share of the partitions, and no other process has any. It
// returns the processes with the leader first.
func (d *deployment) awaitSpread(t *testing.T, step string, all ...*controllerProcess) []*controllerProcess {
	t.Helper()
	started, leader := time.Now(), 0
	awaitNoError(t, func() error {
		ids, owners := map[string]bool{}, map[string]bool{}
		for i, p := range all {
			s := statusOf(t, p.base)
			if !s.Route.Healthy {
				return fmt.Errorf("%s: the status of %s is %+v", step, p.id, s)
			}
			if ids[s.ID] = true; s.ID == s.Leader {
				leader = i
			}
		}
		for _, owner := range all[0].owners(t, d.topic) {
			owners[owner] = true
		}
		if !maps.Equal(ids, owners) {
			return fmt.Errorf("%s: the processes are %v, but the owners are %v", step, ids, owners)
		}
		return nil
	})
	t.Logf("%s: all partitions run after %s", step, time.Since(started))
	all[0], all[leader] = all[leader], all[0]
	return all
}

func TestRunSurvivesTheLossOfAnyAndAllProcesses(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	d := newDeployment(t, 6)
	run := func() *controllerProcess { return d.start(t, "causeway", "run") }
	load := d.startFeed(t, d.topic, 500)
	all := d.awaitSpread(t, "first start", run(), run(), run())

	all[0].kill(t)
	all = d.awaitSpread(t, "kill -9 of the leader", all[1:]...)
	all = d.awaitSpread(t, "replacement", append(all, run())...)
	all[0].stop(t)
	all = d.awaitSpread(t, "SIGTERM to the leader", all[1:]...)
	all = d.awaitSpread(t, "second replacement", append(all, run())...)
	all[1].caughtUp(t, d.topic)
	for _, p := range all {
		p.kill(t)
	}
	all = d.awaitSpread(t, "kill -9 of all", run(), run(), run())
	written := load.end(t)
	all[1].caughtUp(t, d.topic)
	d.requireCopy(t, d.topic, written)
}

func TestRunSyncsGroupsAndTranslatesOffsetsWithoutTheSource(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	d := newDeployment(t, 1)
	kafkatest.Load(t, d.kafka.Bootstrap(), kafkatest.LoadOptions{Topic: d.topic, Records: 100, TxnRecords: 10})
	first := d.start(t, "causeway", "run")
	first.caughtUp(t, d.topic)
	const record = 75 // seven transaction markers precede it on the source
	offset := kafkatest.Records(t, d.kafka.Bootstrap(), d.topic)[0][record].Offset
	require.NotEqualValues(t, record, offset)

	admin := kadm.NewClient(d.kafka.Client(t))
	var offsets kadm.Offsets
	offsets.AddOffset(d.topic, 0, offset, -1)
	require.Eventually(t, func() bool { return admin.CommitAllOffsets(t.Context(), d.group, offsets) == nil }, startTimeout, 50*time.Millisecond)
	require.Eventually(t, func() bool {
		all, _ := admin.FetchOffsets(t.Context(), d.group)
		synced, _ := all.Lookup(d.topic+".copy", 0)
		return synced.At == record
	}, catchUpTimeout, 50*time.Millisecond)

	first.stop(t)
	d.kafka.Broker(0).Proxy().Refuse()
	second := d.start(t, "causeway", "run")
	for path, want := range map[string]string{
		fmt.Sprintf("offsets/translate?topic=%s&partition=0&offset=%d", d.topic, offset): fmt.Sprintf(`"target_offset":%d,"exact":true`, record),
		"groups/" + d.group: fmt.Sprintf(`"target_offset":%d,"state":"earlier","skips":0`, record), // the group may have read further
	} {
		awaitNoError(t, func() error {
			_, body := get(t, second.base+"/api/v1/"+path)
			for field := range strings.SplitSeq(want, ",") {
				if !strings.Contains(body, field) {
					return fmt.Errorf("%s has no %s: %s", path, field, body)
				}
			}
			return nil
		})
	}
}

func TestWorkerAndControllerProgramsCoordinateThroughKafka(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	d := newDeployment(t, 2)
	kafkatest.Load(t, d.kafka.Bootstrap(), kafkatest.LoadOptions{Topic: d.topic, Records: 100})
	leader, first := d.start(t, "controller"), d.start(t, "worker")
	leader.caughtUp(t, d.topic)
	second := d.start(t, "worker")
	first.stop(t)
	kafkatest.Load(t, d.kafka.Bootstrap(), kafkatest.LoadOptions{Topic: d.topic, First: 100, Records: 100})
	second.worker.caughtUp(t, d.topic, 2)
	d.requireCopy(t, d.topic, 200)
	leader.stop(t)
}
