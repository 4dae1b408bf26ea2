package app

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// The stored assignment lists the deselected topics until the leader has removed them one by one. The worker must not
// start them in the meantime.
func TestRestartCopiesNoRecordOfADeselectedTopic(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	topics := []string{"orders"}
	for i := range 200 {
		topics = append(topics, fmt.Sprintf("secret-%03d", i))
	}
	source := embedded(t, "source", 1, topics...)
	target := embedded(t, "target", 1, topics...)
	f := unreachable(t)
	f.Route.Source.Bootstrap = source.ListenAddrs()
	f.Route.Target.Bootstrap = target.ListenAddrs()
	runUntilMirroring := func(include string, partitions int) {
		f.Route.Topics.Include = []string{include}
		p, err := launch(t, f, bothRoles())
		require.NoError(t, err)
		r, _ := p.routes.Route(route.ID{Name: route.DefaultName})
		testkit.AwaitTrue(t, func() bool {
			all := r.Worker.Status().Partitions
			for i := range all {
				if all[i].State != status.StateMirroring {
					return false
				}
			}
			return len(all) == partitions
		})
		p.stop()
		require.NoError(t, p.ended())
	}
	runUntilMirroring("orders|secret-.*", len(topics))

	kafkatest.NewSite(t, source.ListenAddrs()).Produce(topics[len(topics)-1], "secret")
	var copied atomic.Bool
	target.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		copied.Store(true)
		return nil, nil, false
	})
	runUntilMirroring("orders", 1)
	require.False(t, copied.Load())
}
