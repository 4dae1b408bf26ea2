package wire

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// This test runs against Kafka 3 and Kafka 4, over plaintext and over TLS with SASL re-authentication.
func TestRealBrokers(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	for _, version := range []string{kafkatest.Kafka3, kafkatest.Kafka4} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			if version == kafkatest.Kafka3 {
				testkit.LongOnly(t)
			}
			kc := kafkatest.Start(t, kafkatest.Options{Version: version, Secure: true, Heap: "384m", Config: map[string]string{"connections.max.reauth.ms": "3600000"}})
			secure := kc.Secure()
			for name, cl := range map[string]cluster.Config{
				"plain": {Bootstrap: kc.Bootstrap()},
				"secure": {Bootstrap: secure.Bootstrap, TLS: cluster.TLS{CAFile: secure.CAFile, CertFile: secure.CertFile, KeyFile: secure.KeyFile}, SASL: cluster.SASL{
					Mechanism: "SCRAM-SHA-512", Username: secure.User, Password: cluster.Secret(secure.Password),
				}},
			} {
				kc.CreateTopic(t, name, 2, map[string]string{"retention.ms": "-1"}) // the test records have timestamps in 1970
				exercise(t, newClient(t, cl, DefaultConfig()), name, name == "secure")
			}
			_, err := newClient(t, cluster.Config{Bootstrap: secure.Bootstrap, TLS: cluster.TLS{CAFile: secure.CAFile, CertFile: secure.CertFile, KeyFile: secure.KeyFile}, SASL: cluster.SASL{
				Mechanism: "SCRAM-SHA-512", Username: secure.User, Password: "wr0ng",
			}}, DefaultConfig()).Metadata(t.Context())
			var auth *cluster.AuthenticationError
			require.ErrorAs(t, err, &auth)
			require.ErrorIs(t, err, kerr.SaslAuthenticationFailed)
			require.NotContains(t, err.Error(), "wr0ng")
		})
	}
}

// exercise pipelines idempotent batches, reads them back in a fetch session, and sends every other request that the
// mirror uses. If renewed is true, the connection re-authenticates while batches are in flight.
func exercise(t *testing.T, c *Client, topic string, renewed bool) {
	t.Helper()
	m, err := c.Metadata(t.Context(), topic)
	require.NoError(t, err)
	require.NoError(t, m.Topics[topic].Err)
	require.False(t, m.Topics[topic].ID.IsZero())
	p := route.Partition{Topic: topic, Partition: 1}
	leader := m.Topics[topic].Partitions[1].Leader
	id, epoch, err := c.InitProducerID(t.Context())
	require.NoError(t, err)
	conn := dialBroker(t, c, leader)
	const batches = 400
	var sequence int32
	var completed outcomes
	var due time.Time
	for i := range batches {
		if renewed && i == batches/2 { // the broker's session lifetime is an hour, so the test brings the renewal forward
			conn.sem <- struct{}{}
			due = conn.login.due
			conn.login.due = time.Now()
			conn.unlock()
			require.WithinRange(t, due, time.Now(), time.Now().Add(time.Hour), "the broker has set a lifetime")
		}
		batch := idempotent(someBatch(3, 1000), id, epoch, sequence)
		n := int(sequence)
		require.NoError(t, conn.Produce(&Produce{Timeout: testkit.Timeout, Batches: []ProduceBatch{{Topic: topic, Partition: 1, Records: batch}}},
			func(r *kmsg.ProduceResponse, err error) {
				if err == nil {
					err = kerr.ErrorForCode(r.Topics[0].Partitions[0].ErrorCode)
				}
				if err == nil && r.Topics[0].Partitions[0].BaseOffset != int64(n) {
					err = kerr.OutOfOrderSequenceNumber
				}
				completed.of(n)(r, err)
			}))
		sequence += 3
	}
	testkit.AwaitTrue(t, func() bool { return completed.count() == batches })
	for _, err := range completed.errs {
		require.NoError(t, err)
	}

	conn.sem <- struct{}{}
	require.Equal(t, renewed, conn.login.due.After(due))
	conn.unlock()

	leaders := map[route.Partition]int32{p: leader}
	ends, err := c.ListOffsets(t.Context(), leaders, AtEnd, true)
	require.NoError(t, err)
	require.NoError(t, ends[p].Err)
	require.Equal(t, route.Offset(sequence), ends[p].Offset)
	described, err := c.DescribeProducers(t.Context(), leader, []route.Partition{p})
	require.NoError(t, err)
	require.NoError(t, described[p].Err)
	require.Len(t, described[p].Active, 1)
	require.Equal(t, ActiveProducer{ID: id, Epoch: epoch, CoordinatorEpoch: -1, LastSequence: sequence - 1, LastTimestamp: described[p].Active[0].LastTimestamp}, described[p].Active[0])
	epochs, err := c.OffsetsForLeaderEpoch(t.Context(), leader, []EpochQuery{{Partition: p, CurrentLeaderEpoch: -1, LeaderEpoch: m.Topics[topic].Partitions[1].LeaderEpoch}})
	require.NoError(t, err)
	require.Equal(t, EpochEnd{LeaderEpoch: m.Topics[topic].Partitions[1].LeaderEpoch, End: route.Offset(sequence)}, epochs[p])
	for _, id := range []route.TopicID{m.Topics[topic].ID, {}} {
		readThrough(t, conn, fetchRequest(topic, id, 1), int64(sequence))
	}
	require.NoError(t, conn.Err())
}

// readThrough fetches a partition up to the given end offset in one fetch session.
func readThrough(t *testing.T, conn *Conn, req *kmsg.FetchRequest, end int64) {
	t.Helper()
	pool := newPool(64 << 20)
	req.SessionEpoch = 0 // opens a session
	version := conn.fetchVersion(req)
	req.Topics[0].Partitions[0].PartitionMaxBytes = 50_000
	for next := int64(0); next < end; req.SessionEpoch++ {
		require.NoError(t, pool.Budget().Reserve(t.Context(), 100_000))
		resp, s, err := conn.Fetch(t.Context(), req, pool, 100_000)
		require.NoError(t, err)
		require.NoError(t, kerr.ErrorForCode(resp.ErrorCode))
		require.Equal(t, version, resp.Version)
		require.NotZero(t, resp.SessionID)
		req.SessionID = resp.SessionID
		require.Equal(t, req.Topics[0].Topic, resp.Topics[0].Topic)
		require.NoError(t, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode), "offset %d", next)
		for b := resp.Topics[0].Partitions[0].RecordBatches; len(b) > 0; {
			var batch kmsg.RecordBatch
			if batch.ReadFrom(b) != nil {
				break // truncated batch
			}
			require.Equal(t, next, batch.FirstOffset)
			next += int64(batch.NumRecords)
			b = b[min(len(b), int(batch.Length)+12):]
		}
		req.Topics[0].Partitions[0].FetchOffset = next
		s.Release()
	}
	req.Topics = nil // an incremental request without changes
	resp, s, err := conn.Fetch(t.Context(), req, pool, 0)
	require.NoError(t, err)
	require.NoError(t, kerr.ErrorForCode(resp.ErrorCode))
	s.Release()
	require.Zero(t, pool.Budget().Used())
}
