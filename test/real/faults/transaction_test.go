package faults_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

// TestOpenTransactionIsMirroredAfterKillAndCommit checks that records after an open transaction are held back until it
// commits, including across a kill of the mirror.
func TestOpenTransactionIsMirroredAfterKillAndCommit(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	const topic, to = "open", "open.copy"
	k.CreateTopic(t, topic, 1, nil)
	m := mirrorWithin(t, k, topic)
	m.Start()
	awaitMirroring(t, m, k, topic)
	cl := k.Client(t, kgo.TransactionalID("slow"), kgo.TransactionTimeout(5*time.Minute))
	require.NoError(t, cl.BeginTransaction())
	require.NoError(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte("000000000001 first")}).FirstErr())
	k.Load(t, topic, 100, 500)
	onlyHeldBack := func(p harness.Partition) bool { return p.LagRecords == 0 && p.HeldBackRecords == 501 }
	m.API().AwaitPartitions(topic, 1, onlyHeldBack)
	m.Kill()
	m.Start()
	m.API().AwaitPartitions(topic, 1, onlyHeldBack)
	require.NoError(t, cl.EndTransaction(t.Context(), kgo.TryCommit))
	k.AwaitMarkers(t, topic)
	m.API().AwaitCaughtUp(topic)
	m.Stop()
	k.RequireCopy(t, k, topic, to, 701)
}
