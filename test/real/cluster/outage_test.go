package cluster_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// linkedCluster has a controller and two workers that mirror one topic with two partitions. Each worker has its own
// proxy to the source and to the target. The controller's own connections to Kafka are never cut, so it can learn of an
// outage only from the workers.
type linkedCluster struct {
	*lab

	leader  *harness.Process
	workers []*harness.Process
	links   map[string][]*kafkatest.Proxy // by "source" and "target", one for each worker
	topic   string
}

func newLinkedCluster(t *testing.T) *linkedCluster {
	t.Helper()
	l := newLab(t)
	c := &linkedCluster{lab: l, links: map[string][]*kafkatest.Proxy{}, topic: kafkatest.Name(t, "orders")}
	c.leader = l.newController(t, "leader")
	c.leader.Start()
	for _, id := range []string{"w_1", "w_2"} {
		var changes []string
		for side, name := range map[string]string{"source": "src", "target": "dst"} {
			proxy := kafkatest.Shared(t, kafkatest.Kafka3).Broker(0).Proxy()
			c.links[side] = append(c.links[side], proxy)
			changes = append(changes, name+", bootstrap: ["+l.brokers(), name+", bootstrap: ["+proxy.Addr())
		}
		w := l.newWorker(t, id, changes...)
		w.Start()
		c.workers = append(c.workers, w)
	}
	l.kafka.CreateTopic(t, c.topic, 2, nil)
	l.kafka.Load(t, c.topic, 0, 100)
	testkit.AwaitTrue(t, func() bool { return statusOf(c.leader).Workers == 2 })
	addTopic(c.leader, c.topic)
	for p, w := range c.workers {
		c.leader.API().Await(http.MethodPost, fmt.Sprintf("/api/v1/topics/%s/partitions/%d/move", c.topic, p), `{"worker":"`+w.Name+`"}`)
	}
	c.leader.API().AwaitCaughtUp(c.topic)
	return c
}

type outage struct {
	side    string
	busy    bool
	workers int // number of workers that lose their connection
}

func (o outage) run(t *testing.T, fail func(*kafkatest.Proxy)) {
	t.Helper()
	c := newLinkedCluster(t)
	api := c.leader.API()
	var producer *harness.Feed
	if o.busy {
		producer = c.startFeed(t, c.topic, 100)
	}
	links := c.links[o.side][:o.workers]
	for _, link := range links {
		fail(link)
	}
	var route status.Route
	testkit.AwaitTrue(t, func() bool {
		route = statusOf(c.leader).Route
		// Failing fetch requests can degrade a partition just before its worker finds the cluster unreachable.
		unreachable, _ := status.Find(route.Conditions, status.Code(o.side+"_unreachable"))
		return route.State == status.StateDegraded && route.Partitions[status.StateDegraded] == o.workers && route.LagRecords == -1 &&
			len(unreachable.Workers) >= o.workers
	})
	cause := route.Conditions[0]
	require.Equal(t, status.Code(o.side+"_unreachable"), cause.Code)
	require.Equal(t, []string{"w_1", "w_2"}[:o.workers], cause.Workers)

	body := api.Body("/api/v1/topics")
	require.Contains(t, body, `"lag_records":-1`)
	body = api.Body("/metrics")
	require.Regexp(t, `(?m)^causeway_conditions\{code="`+string(cause.Code)+`",.*\} 1$`, body)
	result := api.CLI("status")
	require.Equal(t, 1, result.Code, result)
	require.Contains(t, result.Stdout, "unreachable")
	api.Require(http.StatusServiceUnavailable, http.MethodGet, "/readyz", "")
	for _, topic := range []string{"", c.topic} {
		response := api.Get("/api/v1/wait?timeout=300ms&topic=" + topic)
		require.Contains(t, []int{http.StatusRequestTimeout, http.StatusServiceUnavailable}, response.Status, response.Body)
	}

	if o.busy {
		producer.End()
	}
	for _, link := range links {
		require.NoError(t, link.Heal())
	}
	c.leader.API().AwaitCaughtUp("")
	testkit.AwaitTrue(t, func() bool {
		route = statusOf(c.leader).Route
		return route.Healthy && route.CaughtUp
	})
}

func TestControllerReportsRefusedConnections(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	for _, o := range testkit.Size([]outage{{"target", false, 1}}, []outage{{"source", true, 2}, {"target", false, 1}}) {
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
	for _, o := range testkit.Size([]outage{{"source", true, 2}}, []outage{{"source", true, 1}, {"target", false, 2}}) {
		t.Run(fmt.Sprint(o), func(t *testing.T) {
			t.Parallel()
			o.run(t, (*kafkatest.Proxy).Blackhole)
		})
	}
}
