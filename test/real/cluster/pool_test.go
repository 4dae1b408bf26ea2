package cluster_test

import (
	"fmt"
	"maps"
	"net/http"
	"testing"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// awaitPartitionCounts waits until the workers own the given numbers of partitions in the routes one and two together.
func (d *manyRoutes) awaitPartitionCounts(t *testing.T, p *harness.Process, want map[string]int) {
	t.Helper()
	testkit.Await(t, func() error {
		got := map[string]int{}
		for _, route := range []string{"one", "two"} {
			var list struct {
				Items []api.Worker `json:"items"`
			}
			p.API().Read("/api/v1/workers?route="+d.name(route), &list)
			for _, w := range list.Items {
				got[w.ID] += w.Partitions
			}
		}
		if !maps.Equal(got, want) {
			return fmt.Errorf("want %v, got %v", want, got)
		}
		return nil
	})
}

// Each route has two partitions, so routes that were balanced separately would both use the same two of four workers.
func TestRoutesShareTheWorkers(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	for backend, command := range map[string][]string{"kafka": {"causeway", "run"}, "zookeeper": {"causeway-worker"}} {
		t.Run(backend, func(t *testing.T) {
			t.Parallel()
			d := newManyRoutes(t, backend)
			var p *harness.Process
			want := map[string]int{}
			for range 4 {
				p = d.start(t, command...)
				want[p.Name] = 1
			}
			remaining := p.Name
			if backend == "zookeeper" {
				p = d.start(t, "causeway-controller")
			}
			d.awaitPartitionCounts(t, p, want)

			for id := range want {
				want[id] = 0
				if id != remaining {
					p.API().Require(http.StatusAccepted, http.MethodPost, "/api/v1/workers/"+id+"/drain", "")
				}
			}
			want[remaining] = 4
			d.awaitPartitionCounts(t, p, want)
		})
	}
}
