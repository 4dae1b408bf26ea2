package controlplane

import (
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

func TestEveryPartitionOfAGroupIsTranslatedOrHasAReason(t *testing.T) {
	t.Parallel()
	healthy := serving(t, func(r *http.Request) (int, any) {
		if r.URL.Query().Get("partition") == "0" { // partition 0 is still moving to this worker
			return http.StatusNotFound, api.ErrorResponse{Message: "elsewhere"}
		}
		p, _ := strconv.ParseInt(r.URL.Query().Get("partition"), 10, 32)
		return http.StatusOK, api.List[route.Translation]{Items: []route.Translation{{Topic: "orders", Partition: int32(p), TargetOffset: 7}}}
	})
	var requests atomic.Int32
	cutOff := serving(t, func(r *http.Request) (int, any) {
		if !strings.HasSuffix(r.URL.Path, "/translate") {
			return http.StatusOK, reportWith(status.TargetUnreachable)
		}
		requests.Add(1)
		return http.StatusServiceUnavailable, api.ErrorResponse{Message: "timeout"}
	})
	pool := poolOf(t, addresses{"w1": healthy.URL, "w2": cutOff.URL})
	require.NoError(t, pool.Poll(t.Context()))
	clients, err := pool.clients(t.Context())
	require.NoError(t, err)
	topic := coordination.Topic{Name: "orders", Partitions: 6, Assigned: coordination.Assignment{}}
	for p, owner := range []string{"w1", "w1", "w2", "w2", "gone"} {
		topic.Assigned[int32(p)] = map[string]string{owner: coordination.Online}
	}
	committed := groups.Offsets{{Topic: "not-mirrored"}: {Offset: 7}}
	for p := range int32(7) { // partition 5 has no owner, and partition 6 is not discovered yet
		committed[route.Partition{Topic: "orders", Partition: p}] = groups.Committed{Offset: 7}
	}

	state := &coordination.State{Topics: map[string]coordination.Topic{"orders": topic}}
	all := (&Controller{workers: pool}).translateAll(t.Context(), state, clients, committed, nil)
	require.Len(t, all, 7)
	for p, one := range all {
		require.EqualValues(t, p, one.Partition)
		translated := p == 1 || p == 4 || p == 5 // w1 also translates the partitions that have no live owner
		require.Equal(t, !translated, one.TargetOffset < 0 && one.Reason != "", one)
	}
	require.EqualValues(t, 1, requests.Load())

	one := groups.Offsets{{Topic: "orders", Partition: 1}: {Offset: 7}}
	all = (&Controller{workers: pool}).translateAll(t.Context(), &coordination.State{}, clients, one, map[string]bool{"orders": true})
	require.Len(t, all, 1)
	require.EqualValues(t, 7, all[0].TargetOffset, "a promoted topic is not in the assignment")
}
