package ureplicator

import (
	"bytes"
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
	"github.com/causeway-mirror/causeway/test/kafkad"
	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/kfaketest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// instance is a controller program that runs in the test process.
type instance struct {
	base   string
	client *http.Client
	token  string     // sent with every request unless it is empty
	stop   func() int // returns the exit code
	log    *lockedBuffer
}

// lockedBuffer is an output buffer that the test may read while the program writes to it.
type lockedBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}

func launch(t *testing.T, zookeeper, cluster, id string, more ...string) *instance {
	t.Helper()
	ports, err := kafkad.FreePorts(1)
	require.NoError(t, err)
	p := &instance{base: fmt.Sprintf("http://127.0.0.1:%d", ports[0]), client: http.DefaultClient, log: &lockedBuffer{}}
	args := append([]string{
		"-helixClusterName", cluster, "-zookeeper", zookeeper, "-port", strconv.Itoa(ports[0]), "-instanceId", id, "-hostname", "127.0.0.1",
		"-localBackupFilePath", t.TempDir(), "-autoRebalanceDelayInSeconds", "0",
	}, more...)
	p.start(t, id, args)
	return p
}

// launchWithFile runs a controller with a configuration file. text returns the file for the port of the API.
func launchWithFile(t *testing.T, id string, text func(port int) string) *instance {
	t.Helper()
	ports, err := kafkad.FreePorts(1)
	require.NoError(t, err)
	path := newFiles(t).write("causeway.yaml", text(ports[0])+"controller: {id: "+id+"}\n")
	p := &instance{base: fmt.Sprintf("http://127.0.0.1:%d", ports[0]), client: http.DefaultClient, log: &lockedBuffer{}}
	p.start(t, id, []string{"--config", path})
	return p
}

// start runs the program until stop is called or the test ends.
func (p *instance) start(t *testing.T, id string, args []string) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan int, 1)
	go func() { done <- RunController(ctx, args, io.Discard, p.log) }() // stop waits for this goroutine
	p.stop = sync.OnceValue(func() int {
		cancel()
		return <-done
	})
	testkit.KeepLog(t, id, p.log.String)
	t.Cleanup(func() { p.stop() })
}

// request returns the status and body of an HTTP request. The status is 0 if there is no response.
func (p *instance) request(method, path, body string) (status int, text string) {
	req, err := http.NewRequest(method, p.base+path, strings.NewReader(body))
	if err != nil {
		return 0, err.Error()
	}
	if p.token != "" {
		req.Header.Set("Authorization", "Bearer "+p.token)
	}
	resp, err := p.client.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	all, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err.Error()
	}
	return resp.StatusCode, string(all)
}

// await repeats a request until the response has the expected status and text.
func (p *instance) await(t *testing.T, method, path string, status int, contains string) {
	t.Helper()
	testkit.Await(t, func() error {
		got, text := p.request(method, path, "")
		if got != status || !strings.Contains(text, contains) {
			return fmt.Errorf("%s %s: %d %s, want %d %s", method, path, got, text, status, contains)
		}
		return nil
	})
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
	cfg.ZooKeeper, cfg.Cluster, cfg.Instance = zookeeper, helix.Cluster(cluster), name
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
	first.await(t, http.MethodGet, "/topics", http.StatusOK, "No topic is added")
	second := launch(t, zookeeper, "mirrors", "c2")
	second.await(t, http.MethodGet, "/topics", http.StatusOK, "No topic is added")
	second.await(t, http.MethodGet, "/startupz", http.StatusOK, "")

	leave := join(t, zookeeper, "mirrors", "w_1")
	second.await(t, http.MethodGet, "/instances", http.StatusOK, `"allInstances":["w_1"]`)
	status, text := second.request(http.MethodPost, "/topics", `{"topic":"orders","numPartitions":4}`)
	require.Equal(t, http.StatusOK, status, text)
	status, text = second.request(http.MethodPost, "/topics", `{"topic":"orders","numPartitions":4}`)
	require.Equal(t, http.StatusNotFound, status, text)
	for _, p := range []*instance{first, second} {
		p.await(t, http.MethodGet, "/topics/orders", http.StatusOK, `"serverToNumPartitionsMapping":{"w_1":4}`)
	}

	require.Equal(t, program.OK, first.stop())
	second.await(t, http.MethodGet, "/topics/orders", http.StatusOK, `"serverToNumPartitionsMapping":{"w_1":4}`)
	status, text = second.request(http.MethodPost, "/topics", `{"topic":"payments","numPartitions":2}`)
	require.Equal(t, http.StatusOK, status, text)
	join(t, zookeeper, "mirrors", "w_2")
	second.await(t, http.MethodGet, "/instances", http.StatusOK, `"TOTALWORKLOAD.3:3000"],"w_2":`)
	leave()
	second.await(t, http.MethodGet, "/instances", http.StatusOK, `TOTALWORKLOAD.6:6000`)
	second.await(t, http.MethodGet, "/validation", http.StatusOK, `"numOnlineTopicPartitions":6`)
	status, text = second.request(http.MethodDelete, "/topics/orders", "")
	require.Equal(t, http.StatusOK, status, text)
	second.await(t, http.MethodGet, "/validation", http.StatusOK, `"ExternalView":{"w_2":2}`)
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
	p.await(t, http.MethodGet, "/startupz", http.StatusOK, "")
	p.await(t, http.MethodGet, "/api/v1/status", http.StatusOK, `"code":"partial_view"`)
	status, body := p.request(http.MethodPost, "/topics", `{"topic":"orders","numPartitions":4}`)
	require.Equal(t, http.StatusServiceUnavailable, status, body)
	p.await(t, http.MethodGet, "/nosuch", http.StatusNotFound, `"code":404`)
	require.NoError(t, s.Delete(ctx, cfg.Cluster.Root()+"/CONTROLLER/LEADER", helix.AnyVersion))
	p.await(t, http.MethodGet, "/topics", http.StatusOK, "No topic is added")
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
	p.await(t, http.MethodGet, "/topics", http.StatusOK, "No topic is added")
	proxy.Blackhole()
	p.await(t, http.MethodGet, "/api/v1/status", http.StatusOK, `"code":"state_unavailable"`)
	p.await(t, http.MethodGet, "/readyz", http.StatusServiceUnavailable, "ZooKeeper "+proxy.Addr())
	require.NoError(t, proxy.Heal())
	p.await(t, http.MethodGet, "/topics", http.StatusOK, "No topic is added")
}

func TestZooKeeperThatIsDownIsWaitedFor(t *testing.T) {
	t.Parallel()
	proxy := kafkatest.SharedZooKeeper(t).Proxy()
	proxy.Refuse()
	p := launch(t, proxy.Addr()+"/"+kafkatest.Name(t, "root"), "mirrors", "c1")
	p.await(t, http.MethodGet, "/readyz", http.StatusServiceUnavailable, "connection refused")
	p.await(t, http.MethodGet, "/startupz", http.StatusServiceUnavailable, "connection refused")
	p.await(t, http.MethodGet, "/healthz", http.StatusOK, "")
	p.await(t, http.MethodGet, "/topics", http.StatusServiceUnavailable, "")
	require.NoError(t, proxy.Heal())
	p.await(t, http.MethodGet, "/topics", http.StatusOK, "No topic is added")
	p.await(t, http.MethodGet, "/startupz", http.StatusOK, "")
	status, text := p.request(http.MethodPost, "/api/v1/topics", `{"topic":"orders","partitions":4}`)
	require.Equal(t, http.StatusCreated, status, text)
	p.await(t, http.MethodGet, "/api/v1/status", http.StatusOK, `"code":"no_worker"`)
	p.await(t, http.MethodGet, "/readyz", http.StatusServiceUnavailable, "")
}

func TestTheNativeAPIChangesTheClusterThroughAStandby(t *testing.T) {
	t.Parallel()
	zookeeper := newChroot(t)
	first := launch(t, zookeeper, "mirrors", "c1")
	first.await(t, http.MethodGet, "/api/v1/status", http.StatusOK, `"leader":"c1"`)
	second := launch(t, zookeeper, "mirrors", "c2")
	second.await(t, http.MethodGet, "/api/v1/status", http.StatusOK, `"leader":"c1"`)
	join(t, zookeeper, "mirrors", "w_1")
	join(t, zookeeper, "mirrors", "w_2")
	first.await(t, http.MethodGet, "/api/v1/status", http.StatusOK, `"workers":2`)
	second.await(t, http.MethodGet, "/api/v1/workers", http.StatusOK, `"id":"w_2","state":"active"`)

	second.client = &http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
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
		status, text := second.request(row.method, "/api/v1"+row.path, row.body)
		require.Equal(t, row.status, status, "%s %s %s: %s", row.method, row.path, row.body, text)
	}
	first.await(t, http.MethodGet, "/api/v1/workers", http.StatusOK, `{"id":"w_1","state":"active","partitions":6,`)
	first.await(t, http.MethodGet, "/api/v1/workers", http.StatusOK, `{"id":"w_2","state":"draining","partitions":0,`)
	second.await(t, http.MethodGet, "/api/v1/partitions?topic=orders&limit=1", http.StatusOK, `"state":"paused"`)
	first.await(t, http.MethodGet, "/api/v1/topics/orders", http.StatusOK, `"states":{"mirroring":5,"paused":1}`)
	first.await(t, http.MethodGet, "/api/v1/events?type=worker_joined", http.StatusOK, `worker w_2 joined`)
	first.await(t, http.MethodGet, "/metrics", http.StatusOK, `causeway_controller_leader{route="default"} 1`)

	status, saved := second.request(http.MethodGet, "/api/v1/backup", "")
	require.Equal(t, http.StatusOK, status)
	status, text := second.request(http.MethodDelete, "/api/v1/topics/orders", "")
	require.Equal(t, http.StatusNoContent, status, text)
	status, text = second.request(http.MethodPost, "/api/v1/restore", saved)
	require.Equal(t, http.StatusAccepted, status, text)
	first.await(t, http.MethodGet, "/api/v1/topics/orders", http.StatusOK, `"states":{"mirroring":5,"paused":1}`)
	status, text = second.request(http.MethodPost, "/api/v1/restore", `{"v":7}`)
	require.Equal(t, http.StatusUnprocessableEntity, status, text)

	require.Equal(t, program.OK, first.stop())
	require.Equal(t, program.OK, second.stop())
}
