package cluster_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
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
		d.backend = fmt.Sprintf("coordination: {backend: kafka, name: %s, session_timeout: 6s}", d.cluster)
	case "zookeeper":
		d.zookeeper = kafkatest.SharedZooKeeper(t)
		d.backend = fmt.Sprintf("coordination: {zookeeper: %q, cluster: %s, session_timeout: 6s}\noffsets: {group: %[2]s}",
			d.zookeeper.Addr(), d.cluster)
	default:
		d.backend = fmt.Sprintf("offsets: {dir: %q}", t.TempDir())
	}
	return d
}

// name returns the name of a route. Loop markers are stored under that name, so tests must not share it.
func (d *manyRoutes) name(route string) string { return d.topics[route] }

func (d *manyRoutes) config(routes ...string) string {
	var text strings.Builder
	fmt.Fprintf(&text, "clusters: {a: {bootstrap: [%q]}, b: {bootstrap: [%[1]q]}}\n%s\nserver: {listen: '127.0.0.1:0'}\nroutes:\n", d.broker, d.backend)
	for _, route := range routes {
		fmt.Fprintf(&text, "  - {name: %s, source: a, target: b, topics: {include: [%s], rename: '{topic}.copy'}}\n", d.name(route), d.topics[route])
	}
	return text.String()
}

func (d *manyRoutes) start(t *testing.T, command ...string) *controllerProcess {
	t.Helper()
	d.started++
	id := fmt.Sprint(command[0], d.started)
	w := newWorker(t, id, d.config("one", "two")+fmt.Sprintf("worker: {id: %s, %s}\ncontroller: {id: %[1]s, rebalance: {settle_time: 0s}}\n", id, d.worker))
	w.run = kafkatest.NewProgram(w.id, w.dir, slices.Concat([]string{filepath.Join(programs, command[0])}, command[1:], w.args)...)
	require.NoError(t, w.run.Start())
	return &controllerProcess{worker: w, base: w.api(t)}
}

func (d *manyRoutes) load(t *testing.T, first int) {
	t.Helper()
	for _, topic := range d.topics {
		kafkatest.Load(t, d.kafka.Bootstrap(), kafkatest.LoadOptions{Topic: topic, First: first, Records: 100})
	}
}

func request(t *testing.T, method, url, body string) int {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	require.NoError(t, err)
	r.Close = true
	response, err := http.DefaultClient.Do(r)
	require.NoError(t, err)
	require.NoError(t, response.Body.Close())
	return response.StatusCode
}

// awaitStates waits until the process lists exactly the given routes, and each has the given state on both partitions.
func (d *manyRoutes) awaitStates(t *testing.T, p *controllerProcess, want map[string]status.State) {
	t.Helper()
	awaitNoError(t, func() error {
		var list api.RouteList
		_, body := get(t, p.base+"/api/v1/routes")
		ok := json.Unmarshal([]byte(body), &list) == nil && list.Problem == "" && len(list.Routes) == len(want)
		for route, state := range want {
			ok = ok && slices.ContainsFunc(list.Routes, func(r api.RouteInfo) bool {
				return r.Name == d.name(route) && r.State == state && r.Status.Route.Partitions[state] == 2 && r.Status.Leader == list.Routes[0].Status.Leader
			})
		}
		if !ok {
			return fmt.Errorf("want %v, got %s", want, body)
		}
		return nil
	})
}

func (d *manyRoutes) awaitCopy(t *testing.T, p *controllerProcess, route string, records int64) {
	t.Helper()
	awaitNoError(t, func() error {
		if code, body := get(t, p.base+"/api/v1/wait?timeout=5s&route="+d.name(route)); code != http.StatusOK {
			return fmt.Errorf("route %s: %s", route, body)
		}
		return nil
	})
	d.requireCopy(t, d.topics[route], records)
}

func TestRoutesAreAddedPausedAndRemovedOnEveryBackend(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	// The test sends its requests to the last process, which is not the first leader.
	for backend, commands := range map[string][][]string{
		"local":     {{"causeway", "run"}},
		"kafka":     {{"causeway", "run"}, {"causeway", "run"}},
		"zookeeper": {{"controller"}, {"worker"}, {"controller"}},
	} {
		t.Run(backend, func(t *testing.T) {
			t.Parallel()
			d := newManyRoutes(t, backend)
			var all []*controllerProcess
			restart := func() *controllerProcess {
				for _, p := range slices.Backward(all) {
					p.stop(t)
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
			require.Equal(t, http.StatusCreated, request(t, http.MethodPost, p.base+"/api/v1/routes", spec))
			for route := range d.topics {
				d.awaitCopy(t, p, route, 100)
			}
			require.Equal(t, http.StatusConflict, request(t, http.MethodPost, p.base+"/api/v1/routes", spec))
			require.Equal(t, http.StatusConflict, request(t, http.MethodDelete, p.base+"/api/v1/routes/"+d.name("one"), ""))
			require.Equal(t, http.StatusBadRequest, request(t, http.MethodGet, p.base+"/api/v1/status", ""))
			require.Equal(t, http.StatusNotFound, request(t, http.MethodGet, p.base+"/api/v1/status?route=typo", ""))
			for _, each := range all {
				require.Equal(t, http.StatusOK, request(t, http.MethodGet, each.base+"/metrics", ""))
			}
			require.Equal(t, http.StatusOK, request(t, http.MethodPost, p.base+"/api/v1/routes/"+d.name("one")+"/pause", ""))

			p = restart()
			d.load(t, 100)
			d.awaitStates(t, p, map[string]status.State{"one": status.StatePaused, "two": status.StateMirroring, "added": status.StateMirroring})
			d.awaitCopy(t, p, "two", 200)
			d.awaitCopy(t, p, "added", 200)
			paused := kafkatest.Records(t, d.kafka.Bootstrap(), d.topics["one"]+".copy")
			require.Len(t, slices.Concat(paused...), 100)

			require.Equal(t, http.StatusOK, request(t, http.MethodPost, p.base+"/api/v1/routes/"+d.name("one")+"/resume", ""))
			require.Equal(t, http.StatusNoContent, request(t, http.MethodDelete, p.base+"/api/v1/routes/"+d.name("added"), ""))
			d.awaitStates(t, all[0], map[string]status.State{"one": status.StateMirroring, "two": status.StateMirroring})
			d.load(t, 200)

			// A route that moves into the file continues from its checkpoints.
			for _, each := range all {
				path := each.args[len(each.args)-1]
				text, err := os.ReadFile(path)
				require.NoError(t, err)
				next := strings.Replace(string(text), d.config("one", "two"), d.config("one", "two", "added"), 1)
				require.NoError(t, os.WriteFile(path, []byte(next), 0o600))
				require.NoError(t, syscall.Kill(each.run.Pid(), syscall.SIGHUP))
			}
			for route := range d.topics {
				d.awaitCopy(t, p, route, 300)
			}
		})
	}
}
