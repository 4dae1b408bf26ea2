package faults_test

import (
	"context"
	"math/rand/v2"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// foreign is the key of a header that identifies the records of a producer other than the mirror.
const foreign = "foreign"

// startForeignProducer continuously produces records to a topic, with a header that distinguishes them from mirrored
// records. The returned function stops the producer and returns the number of records written. The producer also stops
// when the test ends.
func startForeignProducer(t *testing.T, k *kafkatest.Cluster, topic string) (end func() int64) {
	t.Helper()
	cl := k.Client(t, kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(time.Millisecond))
	ctx, stop := context.WithCancel(t.Context())
	var written atomic.Int64
	ended := make(chan struct{})
	go func() { // the returned function and the test cleanup wait for this goroutine
		defer close(ended)
		for n := 0; ctx.Err() == nil; n++ {
			r := &kgo.Record{Value: strconv.AppendInt(nil, int64(n), 10), Headers: []kgo.RecordHeader{{Key: foreign}}}
			cl.Produce(context.WithoutCancel(ctx), r, func(_ *kgo.Record, err error) {
				if err == nil {
					written.Add(1)
				}
			})
			if rand.IntN(10) == 0 {
				testkit.Sleep(ctx, rand.N(20*time.Millisecond))
			}
		}
	}()
	t.Cleanup(func() {
		stop()
		<-ended
	})
	return func() int64 {
		stop()
		<-ended
		require.NoError(t, cl.Flush(t.Context()))
		return written.Load()
	}
}

// TestAnotherProducerWritesToTheTarget interleaves another producer's batches with the mirror's batches on the target.
// After each kill, the mirror must still determine which of its own records were written.
func TestAnotherProducerWritesToTheTarget(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	const topic, to = "visited", "visited.copy"
	k.CreateTopic(t, topic, 4, nil)
	k.CreateTopic(t, to, 4, nil)
	m := mirrorWithin(t, k, topic, "--shared-topics")
	stopForeign := startForeignProducer(t, k, to)
	f := startFeed(t, k, topic, 3000)
	commits := []string{"100ms", "1h"}
	for round := range testkit.Size(4, 60) {
		m.Start("--commit-interval", commits[round%len(commits)])
		m.API()
		randomDelay(t, time.Second)
		m.Kill()
	}
	written := f.End()
	m.Start()
	m.API().AwaitCaughtUp(topic)
	m.Stop()
	foreignRecords := stopForeign()
	require.Greater(t, foreignRecords, int64(100))
	d, err := kafkatest.CompareTopics(t.Context(), kafkatest.Comparison{
		Source: k.Bootstrap(), Target: k.Bootstrap(), Topic: topic, ToTopic: to, Foreign: foreign,
	})
	require.NoError(t, err)
	t.Logf("%s; %d foreign records", d, foreignRecords)
	require.True(t, d.Equal(), d.String())
	require.GreaterOrEqual(t, d.Records, written)
	// The other producer's records must all be there, too.
	kafkatest.AwaitRecords(t, k.Bootstrap(), to, written+foreignRecords)
}
