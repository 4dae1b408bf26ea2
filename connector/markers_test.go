package connector_test

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// The source deletes the records during the outage, so only the spill files show where the holes were.
func TestOffsetsStayIdenticalThroughSpillFilesAndALostRequest(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	o := newOutage(t)
	producer := kfaketest.NewClient(t, o.source, kgo.DefaultProduceTopic("orders"), kgo.TransactionalID("t"),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	var want []int64
	transact := func() { // no aborts: kfake omits the aborted transactions from a full Fetch response
		r := &kgo.Record{Value: make([]byte, 10*outageRecord)}
		require.NoError(t, producer.BeginTransaction())
		produce(t, producer, r)
		require.NoError(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
		o.produced, want = o.produced+2, append(want, r.Offset)
	}
	c, stop := o.start(preserve)
	awaitIdentical := func() {
		testkit.AwaitTrue(t, func() bool {
			p := c.Shown()[0]
			return p.Acked == route.Offset(o.produced) && p.Offsets == "identical"
		})
	}
	transact()
	awaitIdentical()

	o.targetDown.Store(true)
	for range 20 {
		transact()
	}
	o.produce(1) // this record shows that the last marker is on disk too
	want = append(want, int64(o.produced-1))
	o.awaitSpilled(201)
	stop()
	o.expire()
	var requests atomic.Int32
	o.target.ControlKey(kmsg.WriteTxnMarkers.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		return nil, errors.New("lost"), requests.Add(1) == 5
	})
	o.targetDown.Store(false)
	c, stop = o.start(preserve)
	awaitIdentical()
	var got []int64
	for _, r := range kafkatest.Records(t, o.target.ListenAddrs(), "orders-copy")[0] {
		got = append(got, r.Offset)
	}
	require.Equal(t, want, got)

	// Without the offset map, nothing shows whether the earlier records have their offsets.
	o.produce(2)
	awaitIdentical()
	stop()
	o.state, o.dir = t.TempDir(), t.TempDir()
	c, _ = o.start(func(cfg *connector.Config) { cfg.PreserveOffsets, cfg.Start = true, connector.StartTarget })
	testkit.AwaitTrue(t, func() bool { return c.Shown()[0].Offsets != "" })
	require.Equal(t, "unknown", c.Shown()[0].Offsets)
}
