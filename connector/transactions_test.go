package connector_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// The transaction opens while the partition is idle or paused, so no fetch response contains a record.
func TestHangingTransactionDoesNotLookCaughtUp(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"idle", "paused"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			k := kafkatest.Shared(t, kafkatest.Kafka3)
			topic := "hanging-" + mode
			k.CreateTopic(t, topic, 1, nil)
			plain := k.Client(t, kgo.DefaultProduceTopic(topic))
			produce(t, plain, kgo.StringRecord("before"))
			store := openDir(t, t.TempDir())
			c, log, _ := startWith(t, k.Bootstrap(), k.Bootstrap(), store, func(cfg *connector.Config) {
				cfg.TransactionStallTimeout = 200 * time.Millisecond
			})
			c.Assignment.Add(parts(topic, 1)...)
			caughtUp(t, c, topic)
			c.Commands.Configure(topic, route.TopicSettings{Paused: mode == "paused"})

			open := k.Client(t, kgo.TransactionalID(topic), kgo.TransactionTimeout(5*time.Minute), kgo.DefaultProduceTopic(topic))
			require.NoError(t, open.BeginTransaction())
			produce(t, open, kgo.StringRecord("open"))
			produce(t, plain, kgo.StringRecord("held back"), kgo.StringRecord("held back"))
			ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
			defer cancel()
			_, ok, _ := c.Waiter.WaitCaughtUp(ctx, topic, 0)
			require.False(t, ok)

			stalls := func() (n int) {
				for _, e := range log.Since(0) {
					if e.Type == events.TransactionStalled {
						n++
					}
				}
				return n
			}
			testkit.AwaitTrue(t, func() bool {
				p := c.Shown()[0]
				return p.HeldBackRecords == 3 && status.Has(p.Conditions, status.TransactionStalled) && p.State != status.StateMirroring && stalls() > 0
			})

			require.NoError(t, open.EndTransaction(t.Context(), kgo.TryAbort))
			c.Commands.Configure(topic, route.TopicSettings{})
			caughtUp(t, c, topic)
			testkit.AwaitTrue(t, func() bool {
				p := c.Shown()[0]
				return p.HeldBackRecords == 0 && p.State == status.StateMirroring
			})
			require.Equal(t, 1, stalls())
			require.Len(t, read(t, k.Bootstrap(), topic+"-copy", 3), 3)
		})
	}
}
