package connector_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// The report reuses the status of an idle partition. Each component that contributes to that status must end the reuse.
func TestIdlePartitionShowsEveryChange(t *testing.T) {
	t.Parallel()
	has := func(code status.Code) func(*status.Partition) bool {
		return func(p *status.Partition) bool { return status.Has(p.Conditions, code) }
	}
	produceOne := func(l *configFixture, client *kgo.Client) {
		require.NoError(l.t, client.ProduceSync(l.t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
	}

	for name, row := range map[string]struct {
		preserveOffsets bool
		change          func(*configFixture)
		shows           func(*status.Partition) bool
	}{
		"record": {
			change: func(l *configFixture) { produceOne(l, kfaketest.NewClient(l.t, l.source)) },
			shows:  func(p *status.Partition) bool { return p.Committed == 2 },
		},
		"record with preserved offsets": {
			preserveOffsets: true,
			change:          func(l *configFixture) { produceOne(l, kfaketest.NewClient(l.t, l.source)) },
			shows:           func(p *status.Partition) bool { return p.Committed == 2 },
		},
		"pause": {
			change: func(l *configFixture) {
				l.connector.Commands.Configure("orders", route.TopicSettings{Paused: true})
			},
			shows: has(status.PartitionPaused),
		},
		"suspension": {
			change: func(l *configFixture) { l.connector.Assignment.Suspend() },
			shows:  func(p *status.Partition) bool { return !p.Copying },
		},
		"open transaction": {
			change: func(l *configFixture) {
				client := kfaketest.NewClient(l.t, l.source, kgo.TransactionalID("open"), kgo.TransactionTimeout(10*time.Minute))
				require.NoError(l.t, client.BeginTransaction())
				produceOne(l, client)
			},
			shows: has(status.TransactionStalled),
		},
		"fetch error": {
			change: func(l *configFixture) {
				l.source.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: "orders", Err: kerr.KafkaStorageError, Count: -1})
			},
			shows: has(status.SourceFailing),
		},
		"source outage": {
			change: func(l *configFixture) { l.source.Close() },
			shows:  func(p *status.Partition) bool { return !p.Copying || p.RecoveryPointSeconds < 0 },
		},
		"config conflict": {
			change: func(l *configFixture) { l.alter(l.target, "orders-copy", "retention.ms", "60000") },
			shows:  has(status.ConfigConflict),
		},
		"target check fails": {
			change: func(l *configFixture) {
				l.target.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.ListOffsets}, Err: kerr.TopicAuthorizationFailed, Count: -1})
			},
			shows: func(p *status.Partition) bool { return len(p.Conditions) > 0 },
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			kfaketest.Simulate(t, func(t *kfaketest.T) {
				l := newConfigFixture(t)
				require.NoError(t, l.source.CreateTopic("orders", 1, nil))
				produceOne(l, kfaketest.NewClient(t, l.source))
				l.mirror(func(cfg *connector.Config, _ *handler.Config) {
					cfg.PreserveOffsets = row.preserveOffsets
					cfg.LoopInterval = time.Second
					cfg.TransactionStallTimeout = 5 * time.Second
				})
				current := func() *status.Partition {
					return l.connector.Status.Partitions(len(l.connector.Status.BrokerConditions()) > 0)[0]
				}
				testkit.AwaitTrue(t, func() bool { return current().Acked == 1 && l.connector.ReusesStatus() })
				earlier := current()
				require.Same(t, earlier, current())
				require.False(t, row.shows(current()))

				row.change(l)
				testkit.AwaitTrue(t, func() bool { return row.shows(current()) })
			})
		})
	}
}
