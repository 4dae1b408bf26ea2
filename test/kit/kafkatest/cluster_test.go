package kafkatest_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// produce writes records first to first+n-1 and waits for the acknowledgements.
func produce(t *testing.T, cl *kgo.Client, topic string, first, n int) {
	t.Helper()
	for i := first; i < first+n; i++ {
		cl.Produce(t.Context(), &kgo.Record{Topic: topic, Value: fmt.Appendf(nil, "record %d", i)}, nil)
	}
	require.NoError(t, cl.Flush(t.Context()))
}

// consume reads n records of a topic from its beginning and requires that they are record 0, 1, 2 and so on.
func consume(t *testing.T, c *kafkatest.Cluster, topic string, n int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
	defer cancel()
	cl := c.Client(t, kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer cl.Close()
	got := 0
	for got < n {
		fetches := cl.PollFetches(ctx)
		require.NoError(t, ctx.Err(), "after %d records", got)
		fetches.EachRecord(func(r *kgo.Record) {
			require.Equal(t, fmt.Sprintf("record %d", got), string(r.Value))
			got++
		})
	}
	require.Equal(t, n, got)
}

func TestPausedBrokerResumes(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	c := kafkatest.Start(t, kafkatest.Options{Version: kafkatest.Kafka3})
	c.CreateTopic(t, "t", 1, nil)
	cl := c.Client(t)
	produce(t, cl, "t", 0, 10)
	require.NoError(t, c.Broker(0).Pause())
	require.True(t, c.Broker(0).Running())
	acked := make(chan error, 1)
	cl.Produce(t.Context(), &kgo.Record{Topic: "t", Value: []byte("record 10")}, func(_ *kgo.Record, err error) { acked <- err })
	select {
	case err := <-acked:
		t.Fatalf("a paused broker responded: %v", err)
	case <-time.After(time.Second):
	}
	require.NoError(t, c.Broker(0).Resume())
	require.NoError(t, <-acked)
	consume(t, c, "t", 11)
}
