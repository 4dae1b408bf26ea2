package app

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// The stored assignment lists the deselected topics until the leader has removed them one by one. The worker must not
// start them in the meantime.
func TestRestartCopiesNoRecordOfADeselectedTopic(t *testing.T) {
	t.Parallel()
	topics := []string{"orders"}
	for i := range 200 {
		topics = append(topics, fmt.Sprintf("secret-%03d", i))
	}
	var clusters [2]*kfake.Cluster
	for i, id := range []string{"source", "target"} {
		c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.ClusterID(id), kfake.SeedTopics(1, topics...))
		require.NoError(t, err)
		t.Cleanup(c.Close)
		clusters[i] = c
	}
	f := unreachable(t)
	f.Route.Source.Bootstrap, f.Route.Target.Bootstrap = clusters[0].ListenAddrs(), clusters[1].ListenAddrs()
	runUntilMirroring := func(include string, partitions int) {
		f.Route.Topics.Include = []string{include}
		p, err := launch(t, f, bothRoles())
		require.NoError(t, err)
		r, _ := p.routes.Route(route.DefaultName)
		require.Eventually(t, func() bool {
			all := r.Worker.Status().Partitions
			for i := range all {
				if all[i].State != status.StateMirroring {
					return false
				}
			}
			return len(all) == partitions
		}, time.Minute, 20*time.Millisecond)
		p.stop()
		require.NoError(t, p.ended())
	}
	runUntilMirroring("orders|secret-.*", len(topics))

	producer, err := kgo.NewClient(kgo.SeedBrokers(clusters[0].ListenAddrs()...))
	require.NoError(t, err)
	defer producer.Close()
	require.NoError(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: topics[len(topics)-1]}).FirstErr())
	var copied atomic.Bool
	clusters[1].ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		copied.Store(true)
		return nil, nil, false
	})
	runUntilMirroring("orders", 1)
	require.False(t, copied.Load())
}
