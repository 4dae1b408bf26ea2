package cluster_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// degradedWithin is the time within which the controller must report an unreachable cluster.
const degradedWithin = 30 * time.Second

// linkedCluster has a controller and two workers that mirror one topic with two partitions. Each worker has its own
// proxy to the source and to the target. The controller's own connections to Kafka are never cut, so it can learn of an
// outage only from the workers.
type linkedCluster struct {
	*lab

	leader  *controllerProcess
	workers []*worker
	links   map[string][]*kafkatest.Proxy // by "source" and "target", one for each worker
	topic   string
}

func newLinkedCluster(t *testing.T) *linkedCluster {
	t.Helper()
	l := &lab{kafka: kafkatest.Shared(t, kafkatest.Kafka3), zookeeper: kafkatest.SharedZooKeeper(t), cluster: kafkatest.Name(t, "cluster")}
	c := &linkedCluster{lab: l, leader: newController(t, l, "leader", l.zookeeper.Addr()), links: map[string][]*kafkatest.Proxy{}, topic: kafkatest.Name(t, "orders")}
	c.leader.start(t)
	for _, id := range []string{"w_1", "w_2"} {
		file := workerConfig(l, id, l.zookeeper.Addr())
		for _, side := range []string{"source", "target"} { // same order as in the configuration file
			proxy := kafkatest.Shared(t, kafkatest.Kafka3).Broker(0).Proxy()
			c.links[side] = append(c.links[side], proxy)
			file = strings.Replace(file, "["+l.brokers()+"]", "["+proxy.Addr()+"]", 1)
		}
		w := newWorker(t, id, file)
		w.start(t)
		c.workers = append(c.workers, w)
	}
	l.kafka.CreateTopic(t, c.topic, 2, nil)
	kafkatest.Load(t, l.kafka.Bootstrap(), kafkatest.LoadOptions{Topic: c.topic, Records: 100})
	require.Eventually(t, func() bool { return statusOf(t, c.leader.base).Workers == 2 }, startTimeout, 20*time.Millisecond)
	c.leader.post(t, "/api/v1/topics", `{"topic":"`+c.topic+`"}`, http.StatusCreated)
	for p, w := range c.workers {
		c.leader.post(t, fmt.Sprintf("/api/v1/topics/%s/partitions/%d/move", c.topic, p), `{"worker":"`+w.id+`"}`, http.StatusAccepted)
	}
	c.leader.caughtUp(t, c.topic)
	return c
}

// statusOf returns the zero Status if the request fails.
func statusOf(t *testing.T, base string) (s api.Status) {
	t.Helper()
	if code, body := get(t, base+"/api/v1/status"); code == http.StatusOK {
		require.NoError(t, json.Unmarshal([]byte(body), &s))
	}
	return s
}

// runCLI runs the causeway program against an API, and returns its exit code and output.
func runCLI(t *testing.T, base string, args ...string) (code int, output string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), filepath.Join(programs, "causeway"), append(args, "--api", base)...)
	out, _ := cmd.CombinedOutput()
	return cmd.ProcessState.ExitCode(), string(out)
}

type outage struct {
	side    string
	busy    bool
	workers int // number of workers that lose their connection
}

func (o outage) run(t *testing.T, fail func(*kafkatest.Proxy)) {
	t.Helper()
	c := newLinkedCluster(t)
	base := c.leader.base
	var producer *feed
	if o.busy {
		producer = c.startFeed(t, c.topic, 100)
	}
	links := c.links[o.side][:o.workers]
	for _, link := range links {
		fail(link)
	}
	var route status.Route
	require.Eventually(t, func() bool {
		route = statusOf(t, base).Route
		return route.State == status.StateDegraded && route.Partitions[status.StateDegraded] == o.workers && route.LagRecords == -1
	}, degradedWithin, 100*time.Millisecond)
	cause := route.Conditions[0]
	require.Equal(t, status.Code(o.side+"_unreachable"), cause.Code)
	require.Equal(t, []string{"w_1", "w_2"}[:o.workers], cause.Workers)

	_, body := get(t, base+"/api/v1/topics")
	require.Contains(t, body, `"lag_records":-1`)
	_, body = get(t, base+"/metrics")
	require.Regexp(t, `(?m)^causeway_conditions\{code="`+string(cause.Code)+`",.*\} 1$`, body)
	code, body := runCLI(t, base, "status")
	require.Equal(t, 1, code, body)
	require.Contains(t, body, cause.Code.Entry().Summary)
	code, body = get(t, base+"/readyz")
	require.Equal(t, http.StatusServiceUnavailable, code, body)
	for _, topic := range []string{"", c.topic} {
		code, body = get(t, base+"/api/v1/wait?timeout=300ms&topic="+topic)
		require.Contains(t, []int{http.StatusRequestTimeout, http.StatusServiceUnavailable}, code, body)
	}

	if o.busy {
		producer.end(t)
	}
	for _, link := range links {
		require.NoError(t, link.Heal())
	}
	c.leader.caughtUp(t, "")
	require.Eventually(t, func() bool {
		route = statusOf(t, base).Route
		return route.Healthy && route.CaughtUp
	}, degradedWithin, 100*time.Millisecond)
}

func TestControllerReportsRefusedConnections(t *testing.T) {
	t.Parallel()
	for _, o := range []outage{{"source", true, 2}, {"target", false, 1}} {
		t.Run(fmt.Sprint(o), func(t *testing.T) {
			t.Parallel()
			o.run(t, (*kafkatest.Proxy).Refuse)
		})
	}
}

// A broker that silently drops all traffic is noticed only after the requests time out.
func TestControllerReportsABlackHole(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	for _, o := range []outage{{"source", true, 1}, {"target", false, 2}} {
		t.Run(fmt.Sprint(o), func(t *testing.T) {
			t.Parallel()
			o.run(t, (*kafkatest.Proxy).Blackhole)
		})
	}
}
