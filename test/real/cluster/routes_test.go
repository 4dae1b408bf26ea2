package cluster_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// manyRoutes is a deployment whose routes each copy one topic within the shared cluster.
type manyRoutes struct {
	*lab

	backend string // the sections coordination and offsets
	broker  string // the bootstrap address of both clusters
	worker  string // more keys of the section worker
	topics  map[string]string
	started int
}

func newManyRoutes(t *testing.T, backend string) *manyRoutes {
	t.Helper()
	d := &manyRoutes{lab: &lab{kafka: kafkatest.Shared(t, kafkatest.Kafka4), cluster: kafkatest.Name(t, "mirror")}, topics: map[string]string{}}
	d.broker = d.kafka.Bootstrap()[0]
	for _, route := range []string{"one", "two", "added"} {
		d.topics[route] = kafkatest.Name(t, route)
		d.kafka.CreateTopic(t, d.topics[route], 2, nil)
	}
	switch backend {
	case "kafka":
		d.backend = fmt.Sprintf("coordination: {backend: kafka, name: %s}", d.cluster)
	case "zookeeper":
		d.zookeeper = kafkatest.SharedZooKeeper(t)
		d.backend = fmt.Sprintf("coordination: {zookeeper: %q, cluster: %s}\noffsets: {group: %[2]s}",
			d.zookeeper.Addr(), d.cluster)
	default:
		d.backend = fmt.Sprintf("offsets: {dir: %q}", t.TempDir())
	}
	return d
}

// name returns the name of a route. Lineage records are stored under that name, so tests must not share it.
func (d *manyRoutes) name(route string) string { return d.topics[route] }

func (d *manyRoutes) config(id string, routes ...string) string {
	var text strings.Builder
	fmt.Fprintf(&text, "clusters: {a: {bootstrap: [%q]}, b: {bootstrap: [%[1]q]}}\n%s\nserver: {listen: '127.0.0.1:0'}\nroutes:\n", d.broker, d.backend)
	for _, route := range routes {
		fmt.Fprintf(&text, "  - {name: %s, source: a, target: b, topics: {include: [%s], rename: '{topic}.copy'}}\n", d.name(route), d.topics[route])
	}
	fmt.Fprintf(&text, "worker: {id: %s, %s}\ncontroller: {id: %[1]s, rebalance: {settle_time: 0s}}\n", id, d.worker)
	return text.String()
}

func (d *manyRoutes) start(t *testing.T, command ...string) *harness.Process {
	t.Helper()
	d.started++
	id := fmt.Sprint(command[0], d.started)
	p := harness.NewProcess(t, id, command...)
	p.Configure(d.config(id, "one", "two"))
	p.Start()
	p.API()
	return p
}

func (d *manyRoutes) load(t *testing.T, first int) {
	t.Helper()
	for _, topic := range d.topics {
		d.kafka.Load(t, topic, first, 100)
	}
}

// awaitStates waits until the process lists exactly the given routes, and each has the given state on both partitions.
func (d *manyRoutes) awaitStates(t *testing.T, p *harness.Process, want map[string]status.State) {
	t.Helper()
	testkit.Await(t, func() error {
		var list api.RouteList
		p.API().Read("/api/v1/routes", &list)
		ok := list.Problem == "" && len(list.Routes) == len(want)
		for route, state := range want {
			ok = ok && slices.ContainsFunc(list.Routes, func(r api.RouteInfo) bool {
				return r.Name == d.name(route) && r.State == state && r.Status.Route.Partitions[state] == 2 && r.Status.Leader == list.Routes[0].Status.Leader
			})
		}
		if !ok {
			return fmt.Errorf("want %v, got %+v", want, list)
		}
		return nil
	})
}

func (d *manyRoutes) awaitCopy(t *testing.T, p *harness.Process, route string, records int64) {
	t.Helper()
	p.API().Body("/api/v1/wait?timeout=5s&route=" + d.name(route))
	d.requireCopy(t, d.topics[route], records)
}

func TestRoutesAreAddedPausedAndRemovedOnEveryBackend(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	// The test sends its requests to the last process, which is not the first leader.
	for backend, commands := range map[string][][]string{
		"local":     {{"causeway", "run"}},
		"kafka":     {{"causeway", "run"}, {"causeway", "run"}},
		"zookeeper": {{"causeway-controller"}, {"causeway-worker"}, {"causeway-controller"}},
	} {
		t.Run(backend, func(t *testing.T) {
			t.Parallel()
			d := newManyRoutes(t, backend)
			var all []*harness.Process
			restart := func() *harness.Process {
				for _, p := range slices.Backward(all) {
					p.Stop()
				}
				all = nil
				for _, command := range commands {
					all = append(all, d.start(t, command...))
				}
				return all[len(all)-1]
			}
			d.load(t, 0)
			p := restart()
			spec := fmt.Sprintf(`{"name":%q,"source":"a","target":"b","topics":[%q],"rename":"{topic}.copy"}`, d.name("added"), d.topics["added"])
			d.awaitStates(t, p, map[string]status.State{"one": status.StateMirroring, "two": status.StateMirroring})
			p.API().Require(http.StatusCreated, http.MethodPost, "/api/v1/routes", spec)
			for route := range d.topics {
				d.awaitCopy(t, p, route, 100)
			}
			p.API().Require(http.StatusConflict, http.MethodPost, "/api/v1/routes", spec)
			p.API().Require(http.StatusConflict, http.MethodDelete, "/api/v1/routes/"+d.name("one"), "")
			p.API().Require(http.StatusBadRequest, http.MethodGet, "/api/v1/status", "")
			p.API().Require(http.StatusNotFound, http.MethodGet, "/api/v1/status?route=typo", "")
			for _, each := range all {
				each.API().Require(http.StatusOK, http.MethodGet, "/metrics", "")
			}
			p.API().Require(http.StatusOK, http.MethodPost, "/api/v1/routes/"+d.name("one")+"/pause", "")

			p = restart()
			d.load(t, 100)
			d.awaitStates(t, p, map[string]status.State{"one": status.StatePaused, "two": status.StateMirroring, "added": status.StateMirroring})
			d.awaitCopy(t, p, "two", 200)
			d.awaitCopy(t, p, "added", 200)
			paused := kafkatest.Records(t, d.kafka.Bootstrap(), d.topics["one"]+".copy")
			require.Len(t, slices.Concat(paused...), 100)

			p.API().Require(http.StatusOK, http.MethodPost, "/api/v1/routes/"+d.name("one")+"/resume", "")
			p.API().Require(http.StatusNoContent, http.MethodDelete, "/api/v1/routes/"+d.name("added"), "")
			d.awaitStates(t, all[0], map[string]status.State{"one": status.StateMirroring, "two": status.StateMirroring})
			d.load(t, 200)

			// A route that moves into the file continues from its checkpoints.
			for _, each := range all {
				each.Configure(d.config(each.Name, "one", "two", "added"))
				each.Signal(syscall.SIGHUP)
			}
			for route := range d.topics {
				d.awaitCopy(t, p, route, 300)
			}
		})
	}
}
