package cluster_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// awaitPartitionCounts waits until the workers own the given numbers of partitions in the routes one and two together.
func (d *manyRoutes) awaitPartitionCounts(t *testing.T, p *controllerProcess, want map[string]int) {
	t.Helper()
	awaitNoError(t, func() error {
		got := map[string]int{}
		for _, route := range []string{"one", "two"} {
			var list struct {
				Items []api.Worker `json:"items"`
			}
			_, body := get(t, p.base+"/api/v1/workers?route="+d.name(route))
			if err := json.Unmarshal([]byte(body), &list); err != nil {
				return err
			}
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
	for backend, command := range map[string][]string{"kafka": {"causeway", "run"}, "zookeeper": {"worker"}} {
		t.Run(backend, func(t *testing.T) {
			t.Parallel()
			d := newManyRoutes(t, backend)
			var p *controllerProcess
			want := map[string]int{}
			for range 4 {
				p = d.start(t, command...)
				want[p.id] = 1
			}
			remaining := p.id
			if backend == "zookeeper" {
				p = d.start(t, "controller")
			}
			d.awaitPartitionCounts(t, p, want)

			for id := range want {
				if want[id] = 0; id != remaining {
					require.Equal(t, http.StatusAccepted, request(t, http.MethodPost, p.base+"/api/v1/workers/"+id+"/drain", ""))
				}
			}
			want[remaining] = 4
			d.awaitPartitionCounts(t, p, want)
		})
	}
}
