package ureplicator

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkad"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// instance is a controller program that runs in the test process.
type instance struct {
	harness.API

	t    *testing.T
	stop func() int // returns the exit code
	log  testkit.Buffer
}

func launch(t *testing.T, zookeeper, cluster, id string, more ...string) *instance {
	t.Helper()
	ports, err := kafkad.FreePorts(1)
	require.NoError(t, err)
	args := append([]string{
		"-helixClusterName", cluster, "-zookeeper", zookeeper, "-port", strconv.Itoa(ports[0]), "-instanceId", id, "-hostname", "127.0.0.1",
		"-localBackupFilePath", t.TempDir(), "-autoRebalanceDelayInSeconds", "0",
	}, more...)
	return startController(t, id, ports[0], args)
}

// launchWithFile runs a controller with a configuration file. text returns the file for the port of the API.
func launchWithFile(t *testing.T, id string, text func(port int) string) *instance {
	t.Helper()
	ports, err := kafkad.FreePorts(1)
	require.NoError(t, err)
	path := newFiles(t).write("causeway.yaml", text(ports[0])+"controller: {id: "+id+"}\n")
	return startController(t, id, ports[0], []string{"--config", path})
}

// startController runs the program until stop is called or the test ends.
func startController(t *testing.T, id string, port int, args []string) *instance {
	t.Helper()
	p := &instance{API: harness.NewAPI(t, kafkad.Loopback(port)), t: t}
	p.Client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan int, 1)
	go func() { done <- RunController(ctx, args, io.Discard, &p.log) }() // stop waits for this goroutine
	p.stop = sync.OnceValue(func() int {
		cancel()
		return <-done
	})
	testkit.KeepLog(t, id, p.log.String)
	t.Cleanup(func() { p.stop() })
	return p
}

// await repeats a GET request until the response has the expected status and text.
func (p *instance) await(path string, status int, text string) {
	p.t.Helper()
	testkit.Await(p.t, func() error {
		if got := p.Get(path); got.Status != status || !strings.Contains(got.Body, text) {
			return fmt.Errorf("%s: %d %s, want %d %s", got.Request, got.Status, got.Body, status, text)
		}
		return nil
	})
}

// requireStatus sends one request, and requires the status of its response.
func (p *instance) requireStatus(status int, method, path, body string) {
	p.t.Helper()
	got := p.Send(method, path, body)
	require.Equal(p.t, status, got.Status, "%s %s: %s", got.Request, body, got.Body)
}

// newChroot returns a ZooKeeper address with a chroot for this test.
func newChroot(t *testing.T) string {
	t.Helper()
	return kafkatest.SharedZooKeeper(t).Addr() + "/" + kafkatest.Name(t, "root")
}

// idle is a worker whose partition state transitions succeed immediately.
type idle struct{}

func (idle) Transition(context.Context, helix.Transition) error { return nil }
func (idle) Reset(context.Context, []helix.Partition)           {}
func (idle) Suspend()                                           {}
func (idle) Resume()                                            {}

// join runs a worker until the returned function is called.
func join(t *testing.T, zookeeper, cluster, name string) (leave func()) {
	t.Helper()
	cfg := helix.DefaultParticipantConfig()
	cfg.ZooKeeper = zookeeper
	cfg.Cluster = helix.Cluster(cluster)
	cfg.Instance = name
	p := helix.NewParticipant(cfg, helix.ParticipantDeps{Handler: idle{}, Log: hclog.NewNullLogger(), Registerer: prometheus.NewRegistry()})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- p.Run(ctx) }() // leave waits for this goroutine
	leave = sync.OnceFunc(func() {
		cancel()
		<-done
	})
	t.Cleanup(leave)
	return leave
}

func TestStandbyForwardsRequestsAndTakesOver(t *testing.T) {
	t.Parallel()
	zookeeper := newChroot(t)
	first := launch(t, zookeeper, "mirrors", "c1")
	first.await("/topics", http.StatusOK, "No topic is added")
	second := launch(t, zookeeper, "mirrors", "c2")
	second.await("/topics", http.StatusOK, "No topic is added")
	second.await("/startupz", http.StatusOK, "")

	leave := join(t, zookeeper, "mirrors", "w_1")
	second.await("/instances", http.StatusOK, `"allInstances":["w_1"]`)
	second.requireStatus(http.StatusOK, http.MethodPost, "/topics", `{"topic":"orders","numPartitions":4}`)
	second.requireStatus(http.StatusNotFound, http.MethodPost, "/topics", `{"topic":"orders","numPartitions":4}`)
	for _, p := range []*instance{first, second} {
		p.await("/topics/orders", http.StatusOK, `"serverToNumPartitionsMapping":{"w_1":4}`)
	}

	require.Equal(t, program.OK, first.stop())
	second.await("/topics/orders", http.StatusOK, `"serverToNumPartitionsMapping":{"w_1":4}`)
	second.requireStatus(http.StatusOK, http.MethodPost, "/topics", `{"topic":"payments","numPartitions":2}`)
	join(t, zookeeper, "mirrors", "w_2")
	second.await("/instances", http.StatusOK, `"TOTALWORKLOAD.3:3000"],"w_2":`)
	leave()
	second.await("/instances", http.StatusOK, `TOTALWORKLOAD.6:6000`)
	second.await("/validation", http.StatusOK, `"numOnlineTopicPartitions":6`)
	second.requireStatus(http.StatusOK, http.MethodDelete, "/topics/orders", "")
	second.await("/validation", http.StatusOK, `"ExternalView":{"w_2":2}`)
	require.Equal(t, program.OK, second.stop())
}

func TestRequestsReturn503WithoutAReachableLeader(t *testing.T) {
	t.Parallel()
	zookeeper := newChroot(t)
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
	defer cancel()
	cfg := helix.DefaultConfig()
	cfg.ZooKeeper, cfg.Cluster = zookeeper, "mirrors"
	s, err := helix.Open(ctx, cfg, hclog.NewNullLogger())
	require.NoError(t, err)
	defer s.Close()
	require.NoError(t, helix.NewAdmin(s, cfg.Cluster).CreateCluster(ctx, nil))
	foreign := helix.NewRecord("java") // a leader that has not published an API address
	foreign.Simple["SESSION_ID"] = s.ID()
	text, err := foreign.Encode()
	require.NoError(t, err)
	require.NoError(t, s.CreateEphemeral(ctx, cfg.Cluster.Root()+"/CONTROLLER/LEADER", text))

	p := launch(t, zookeeper, "mirrors", "c1")
	p.await("/startupz", http.StatusOK, "")
	p.await("/api/v1/status", http.StatusOK, `"code":"partial_view"`)
	p.requireStatus(http.StatusServiceUnavailable, http.MethodPost, "/topics", `{"topic":"orders","numPartitions":4}`)
	p.await("/nosuch", http.StatusNotFound, `"code":404`)
	require.NoError(t, s.Delete(ctx, cfg.Cluster.Root()+"/CONTROLLER/LEADER", helix.AnyVersion))
	p.await("/topics", http.StatusOK, "No topic is added")
}

func TestLeaderNamesAZooKeeperThatHangs(t *testing.T) {
	t.Parallel()
	proxy := kafkatest.SharedZooKeeper(t).Proxy()
	source := kfaketest.NewCluster(t, kfake.ClusterID("source")) // the status would omit the state if a cluster were down
	target := kfaketest.NewCluster(t, kfake.ClusterID("target"))
	p := launchWithFile(t, "c1", func(port int) string {
		return fmt.Sprintf(`
route: {source: {name: a, bootstrap: [%q]}, target: {name: b, bootstrap: [%q]}}
coordination: {zookeeper: %s/%s, cluster: mirrors, session_timeout: 3s}
server: {listen: "127.0.0.1:%d"}
`, source.ListenAddrs()[0], target.ListenAddrs()[0], proxy.Addr(), kafkatest.Name(t, "root"), port)
	})
	p.await("/topics", http.StatusOK, "No topic is added")
	proxy.Blackhole()
	p.await("/api/v1/status", http.StatusOK, `"code":"state_unavailable"`)
	p.await("/readyz", http.StatusServiceUnavailable, "ZooKeeper "+proxy.Addr())
	require.NoError(t, proxy.Heal())
	p.await("/topics", http.StatusOK, "No topic is added")
}

// The session outlasts the test, so the leader keeps its term, and its requests to ZooKeeper never end by themselves.
func TestARequestEndsSoonWhileZooKeeperHangs(t *testing.T) {
	t.Parallel()
	proxy := kafkatest.SharedZooKeeper(t).Proxy()
	source := kfaketest.NewCluster(t, kfake.ClusterID("source"), kfake.SeedTopics(1, "orders"))
	target := kfaketest.NewCluster(t, kfake.ClusterID("target"))
	p := launchWithFile(t, "c1", func(port int) string {
		return fmt.Sprintf(`
route: {source: {name: a, bootstrap: [%q]}, target: {name: b, bootstrap: [%q]}, topics: {include: [orders]}}
coordination: {zookeeper: %s/%s, cluster: mirrors, session_timeout: 10m}
server: {listen: "127.0.0.1:%d"}
`, source.ListenAddrs()[0], target.ListenAddrs()[0], proxy.Addr(), kafkatest.Name(t, "root"), port)
	})
	p.await("/api/v1/status", http.StatusOK, `"code":"zookeeper_site_unknown"`)

	proxy.Blackhole()
	got := p.Send(http.MethodPost, "/api/v1/topics/orders/pause", "")
	require.Equal(t, http.StatusServiceUnavailable, got.Status, got.Body)
	require.Contains(t, got.Body, `"code":"state_unavailable"`)
	require.Contains(t, got.Body, "ZooKeeper "+proxy.Addr())
	p.await("/api/v1/status", http.StatusOK, `"failover_possible":false`)
	proxy.Refuse() // ends the requests that hang
	require.NoError(t, proxy.Heal())
}

func TestZooKeeperThatIsDownIsWaitedFor(t *testing.T) {
	t.Parallel()
	proxy := kafkatest.SharedZooKeeper(t).Proxy()
	proxy.Refuse()
	p := launch(t, proxy.Addr()+"/"+kafkatest.Name(t, "root"), "mirrors", "c1")
	p.await("/readyz", http.StatusServiceUnavailable, "connection refused")
	p.await("/startupz", http.StatusServiceUnavailable, "connection refused")
	p.await("/healthz", http.StatusOK, "")
	p.await("/topics", http.StatusServiceUnavailable, "")
	require.NoError(t, proxy.Heal())
	p.await("/topics", http.StatusOK, "No topic is added")
	p.await("/startupz", http.StatusOK, "")
	p.requireStatus(http.StatusCreated, http.MethodPost, "/api/v1/topics", `{"topic":"orders","partitions":4}`)
	p.await("/api/v1/status", http.StatusOK, `"code":"no_worker"`)
	p.await("/readyz", http.StatusServiceUnavailable, "")
}

func TestTheNativeAPIChangesTheClusterThroughAStandby(t *testing.T) {
	t.Parallel()
	zookeeper := newChroot(t)
	first := launch(t, zookeeper, "mirrors", "c1")
	first.await("/api/v1/status", http.StatusOK, `"leader":"c1"`)
	second := launch(t, zookeeper, "mirrors", "c2")
	second.await("/api/v1/status", http.StatusOK, `"leader":"c1"`)
	join(t, zookeeper, "mirrors", "w_1")
	join(t, zookeeper, "mirrors", "w_2")
	first.await("/api/v1/status", http.StatusOK, `"workers":2`)
	second.await("/api/v1/workers", http.StatusOK, `"id":"w_2","state":"active"`)

	for _, row := range []struct {
		method, path, body string
		status             int
	}{
		{http.MethodPost, "/topics", `{"topic":"orders","partitions":4}`, http.StatusCreated},
		{http.MethodPost, "/topics", `{"topic":"orders","partitions":4}`, http.StatusConflict},
		{http.MethodPost, "/topics", `{"topic":"orders"`, http.StatusUnprocessableEntity},
		{http.MethodPost, "/topics", `{"topic":"orders","partition":4}`, http.StatusUnprocessableEntity},
		{http.MethodPost, "/topics", `{"partitions":4}`, http.StatusUnprocessableEntity},
		{http.MethodPost, "/topics", `{"topic":"a/b","partitions":4}`, http.StatusUnprocessableEntity},
		{http.MethodPost, "/topics", `{"topic":"new","partitions":-4}`, http.StatusUnprocessableEntity},
		{http.MethodPost, "/topics/orders/expand", `{"partitions":6}`, http.StatusAccepted},
		{http.MethodPost, "/topics/orders/expand", `{"partitions":3}`, http.StatusUnprocessableEntity},
		{http.MethodPost, "/topics/nosuch/expand", `{"partitions":3}`, http.StatusNotFound},
		{http.MethodPost, "/topics/orders/partitions/0/pause", ``, http.StatusAccepted},
		{http.MethodPost, "/topics/orders/partitions/0/pause", ``, http.StatusAccepted},
		{http.MethodPost, "/topics/orders/partitions/6/pause", ``, http.StatusNotFound},
		{http.MethodPost, "/topics/orders/partitions/x/pause", ``, http.StatusUnprocessableEntity},
		{http.MethodPost, "/topics/orders/partitions/1/move", `{"worker":"w_1"}`, http.StatusAccepted},
		{http.MethodPost, "/topics/orders/partitions/1/move", `{"worker":"nosuch"}`, http.StatusNotFound},
		{http.MethodPost, "/topics/orders/partitions/1/move", `{}`, http.StatusUnprocessableEntity},
		{http.MethodPost, "/workers/w_2/drain", ``, http.StatusAccepted},
		{http.MethodPost, "/workers/nosuch/drain", ``, http.StatusNotFound},
	} {
		second.requireStatus(row.status, row.method, "/api/v1"+row.path, row.body)
	}
	first.await("/api/v1/workers", http.StatusOK, `{"id":"w_1","state":"active","partitions":6,`)
	first.await("/api/v1/workers", http.StatusOK, `{"id":"w_2","state":"draining","partitions":0,`)
	second.await("/api/v1/partitions?topic=orders&limit=1", http.StatusOK, `"state":"paused"`)
	first.await("/api/v1/topics/orders", http.StatusOK, `"states":{"mirroring":5,"paused":1}`)
	first.await("/api/v1/events?type=worker_joined", http.StatusOK, "w_2")
	first.await("/metrics", http.StatusOK, `causeway_controller_leader{route="default"} 1`)

	backup := second.Get("/api/v1/backup")
	require.NoError(t, backup.Err())
	second.requireStatus(http.StatusNoContent, http.MethodDelete, "/api/v1/topics/orders", "")
	second.requireStatus(http.StatusAccepted, http.MethodPost, "/api/v1/restore", backup.Body)
	first.await("/api/v1/topics/orders", http.StatusOK, `"states":{"mirroring":5,"paused":1}`)
	second.requireStatus(http.StatusUnprocessableEntity, http.MethodPost, "/api/v1/restore", `{"v":7}`)

	require.Equal(t, program.OK, first.stop())
	require.Equal(t, program.OK, second.stop())
}
