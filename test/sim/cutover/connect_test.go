package cutover

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// writeAsConnector does what a source connector with exactly-once support does (KIP-618): it writes a record to orders and
// its position to connect-offsets in one transaction. The transaction stays open for the given time.
func (s *site) writeAsConnector(t *testing.T, position int, open time.Duration) {
	t.Helper()
	producer := s.Connect(kgo.TransactionalID("files"), kgo.TransactionTimeout(time.Minute))
	record := &kgo.Record{Topic: "orders", Value: []byte(s.uniqueValues(1)[0])}
	offset := &kgo.Record{
		Topic: "connect-offsets",
		Key:   []byte(`["files",{"filename":"a"}]`),
		Value: fmt.Appendf(nil, `{"position":%d}`, position),
	}
	require.NoError(t, producer.BeginTransaction())
	require.NoError(t, producer.ProduceSync(t.Context(), record, offset).FirstErr())
	testkit.Sleep(t.Context(), open)
	require.NoError(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
}

// rewindAdvice returns the message of connector_ahead in the dry run of a failover, or "".
func (p *process) rewindAdvice() string {
	p.t.Helper()
	plan, err := p.request(request{Kind: cutover.Failover, DryRun: true})
	require.NoError(p.t, err)
	for _, warning := range plan.Warnings {
		if warning.Code == status.ConnectorAhead {
			return warning.Message
		}
	}
	return ""
}

// A worker notices a record only after its commit, and up to a second later if its partition is paused. The recovery
// point then understates the age of the record until the leader's next measurement.
func TestConnectorIsRewoundBeforeARecordThatTheMirrorHasNoticedLate(t *testing.T) {
	const longerThanLagInterval = 15 * time.Second
	for _, open := range []time.Duration{0, 2 * time.Second, longerThanLagInterval} {
		t.Run(fmt.Sprint("transaction of ", open), func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				w.topics = "include: [orders, connect-offsets]"
				w.a.create("orders", 1)
				w.a.create("connect-offsets", 1)
				m := w.run()
				w.a.writeAsConnector(t, 1, 0)
				m.caughtUp()
				testkit.Sleep(t.Context(), longerThanLagInterval)
				require.Empty(t, m.rewindAdvice(), "the connector is idle, and its record is mirrored")

				require.NoError(t, m.post("topics/orders/pause", nil))
				awaitState(m, "orders", status.StatePaused)
				w.a.writeAsConnector(t, 2, open)
				w.b.AwaitValues("connect-offsets", w.a.Values("connect-offsets"))

				for start := time.Now(); time.Since(start) < longerThanLagInterval; {
					require.Contains(t, m.rewindAdvice(), `"offset":{"position":1}`, "%v after the commit", time.Since(start))
					testkit.Sleep(t.Context(), time.Second)
				}
			})
		})
	}
}
