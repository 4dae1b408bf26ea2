package chaos_test

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// allProcesses is the subject of the faults that affect all processes at the same time.
const allProcesses = "all"

// chaosRoute mirrors one topic between two clusters, which are given by index.
type chaosRoute struct {
	source, target int
	topic          string
}

// chaosRoutes returns two routes in opposite directions, two routes with the same source topic, and two routes into the
// same cluster.
func chaosRoutes() []chaosRoute {
	return []chaosRoute{{0, 1, plain}, {1, 0, transactional}, {0, 2, plain}, {2, 1, "visits"}}
}

func clusterName(i int) string { return string(rune('a' + i)) }

func (r chaosRoute) name() string { return clusterName(r.source) + "-to-" + clusterName(r.target) }

// deployment is three processes of `causeway run` between three clusters. The processes have no configured ID and no
// state directory, so each restart replaces a process with a new one. Every cluster is a target, so every cluster holds
// state.
type deployment struct {
	brokers   [3]int // the number of brokers of each cluster
	clusters  [3]*kafkatest.Cluster
	outages   [3]atomic.Pointer[time.Time] // since when all brokers of a cluster are stopped, or nil
	processes []*actor
	judge     *judge
	feeds     map[string]*feed // by topic
	faults    sync.RWMutex     // held for reading during a fault of one process, and for writing during a fault of all
}

func (d *deployment) subjects() []subject { return deploymentSubjects(d.brokers) }

// finish also requires that every good verdict was true.
func (d *deployment) finish(t *testing.T) {
	t.Helper()
	d.awaitHealthy(t) // before the next step, because a restart would hide a process that is stuck
	// Even the shortest run includes the loss of all processes.
	require.NoError(t, d.inject(t.Context(), action{subject: allProcesses, kind: killed}))
	d.awaitHealthy(t)
	for _, f := range d.feeds {
		require.NoError(t, f.end())
	}
	for _, r := range chaosRoutes() {
		d.processes[0].awaitNoLag("route=" + r.name() + "&topic=" + r.topic)
	}
	d.judge.finish(t)
	for _, p := range d.processes {
		p.Stop()
		files, err := os.ReadDir(p.Dir)
		require.NoError(t, err)
		require.Len(t, files, 2, "%s may have only its configuration and its log", p.Name)
	}
	for _, r := range chaosRoutes() {
		diff := kafkatest.Compare(t, d.clusters[r.source].Bootstrap(), d.clusters[r.target].Bootstrap(), r.topic, r.topic+".copy")
		t.Log(r.name(), diff.String())
		if !diff.Equal() || diff.Records == 0 {
			t.Errorf("%s: the target differs from the source: %s", r.name(), diff)
		}
		var acknowledged int64
		for _, count := range d.feeds[r.topic].storedBefore(time.Now()) {
			acknowledged += count
		}
		require.NotZero(t, acknowledged, "%s: no record counts as stored, so the verdicts were not judged", r.name())
		require.GreaterOrEqual(t, diff.Records, acknowledged, "%s: the source has lost acknowledged records", r.name())
	}
}

// deploymentSubjects returns the subjects for clusters with the given numbers of brokers.
func deploymentSubjects(brokers [3]int) []subject {
	process := []kind{{killed, 0, 2 * time.Second}, {terminated, 0, 2 * time.Second}, {paused, time.Second, 2 * session}}
	all := []subject{{allProcesses, process, time.Minute}}
	for i := range 3 {
		// After a kill, the group cannot rebalance until the session has expired. With more frequent faults, the
		// processes would rarely mirror anything.
		all = append(all, subject{fmt.Sprint("process-", i), process, 20 * time.Second}, subject{fmt.Sprint("links-", i), linkFaults(), 40 * time.Second})
	}
	for i, count := range brokers {
		all = append(all, brokerSubject(i, count))
	}
	return all
}

// newDeployment starts all components and returns when all routes are mirroring.
func newDeployment(t *testing.T, duration time.Duration) system {
	t.Helper()
	require.False(t, preservesOffsets(), "CHAOS_OFFSETS needs CHAOS_BACKEND=zookeeper")
	// A cluster of one broker is lost as a whole. It keeps its acknowledged records, because SIGKILL does not affect the
	// page cache. With three brokers, the leader of the state topic and the group coordinator move to another broker.
	brokers := [3]int{1, 1, 1}
	if duration > time.Minute {
		brokers[1] = 3
	}
	d := &deployment{brokers: brokers, feeds: map[string]*feed{}}
	for i := range d.clusters {
		d.clusters[i] = kafkatest.Start(t, kafkatest.Options{
			Version: kafkatest.Kafka4, Brokers: brokers[i], Proxy: true, Heap: "256m",
			Config: map[string]string{"group.min.session.timeout.ms": "1000", "min.insync.replicas": strconv.Itoa(majority(brokers[i]))},
		})
	}
	for _, r := range chaosRoutes() {
		if d.feeds[r.topic] != nil {
			continue
		}
		d.clusters[r.source].CreateTopic(t, r.topic, partitions, nil)
		f := &feed{
			topic: r.topic, bootstrap: d.clusters[r.source].Bootstrap(), rate: feedRate(), ledger: map[int32][]entry{},
			txn: r.topic == transactional, tiny: r.topic == plain,
		}
		f.start(t.Context())
		t.Cleanup(func() { _ = f.end() }) // the producer has already stopped, unless the test failed
		d.feeds[r.topic] = f
	}
	for i := range 3 {
		p := newProcess(t, fmt.Sprint("process-", i), d.file, "causeway", "run")
		p.Start()
		d.processes = append(d.processes, p)
	}
	for _, r := range chaosRoutes() {
		d.clusters[r.target].AwaitGrowth(t, r.topic+".copy")
	}
	d.judge = d.startJudge(t)
	return d
}

func (d *deployment) file(listen string) string {
	var text strings.Builder
	text.WriteString("clusters:\n")
	for i, c := range d.clusters {
		fmt.Fprintf(&text, "  %s: {bootstrap: [%s]}\n", clusterName(i), strings.Join(c.ProxyBootstrap(), ", "))
	}
	text.WriteString("routes:\n")
	for _, r := range chaosRoutes() {
		fmt.Fprintf(&text, "  - {name: %s, source: %s, target: %s, topics: {include: [%s], rename: \"{topic}.copy\"}}\n",
			r.name(), clusterName(r.source), clusterName(r.target), r.topic)
	}
	fmt.Fprintf(&text, `coordination: {backend: kafka, name: %s, session_timeout: %s}
worker: {commit_interval: 1s}
controller: {lag_interval: 1s}
server: {listen: %q}
`, group, session, listen)
	return text.String()
}

// awaitHealthy waits until every process reports that all routes are healthy, and that all processes work for them.
func (d *deployment) awaitHealthy(t *testing.T) {
	t.Helper()
	started := time.Now()
	testkit.Await(t, func() error {
		for _, p := range d.processes {
			p.RequireRunning()
			for _, r := range chaosRoutes() {
				v, err := readVerdict(p, r)
				if err != nil {
					return err
				}
				if !v.Route.Healthy || v.Workers != len(d.processes) {
					return fmt.Errorf("%s reports for route %s: %+v", p.Name, r.name(), v)
				}
			}
		}
		return nil
	})
	t.Logf("all routes are healthy %v after the last fault", time.Since(started))
}

// inject injects a fault and returns after the fault has been reverted.
func (d *deployment) inject(ctx context.Context, a action) error {
	class, number, _ := strings.Cut(a.subject, "-")
	switch class {
	case "links":
		return injectClusterLinkFault(ctx, d.clusters[number[0]-'0'].Brokers(), a)
	case "brokers":
		return d.injectBrokerFault(ctx, int(number[0]-'0'), a)
	case "process":
		d.faults.RLock()
		defer d.faults.RUnlock()
		return injectProcessFault(ctx, d.processes[number[0]-'0'], a)
	}
	d.faults.Lock()
	defer d.faults.Unlock()
	a.duration = max(a.duration, time.Second) // no process may be replaced before the last one has been killed
	var all errgroup.Group
	for _, p := range d.processes {
		all.Go(func() error { return injectProcessFault(ctx, p, a) })
	}
	return all.Wait()
}
