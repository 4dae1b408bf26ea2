package journeys

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/simulation"
)

// consumeTime is how long an application may take to join its group and to read all records.
const consumeTime = 10 * time.Second

// application produces numbered records to one topic, and consumes them in a group. It uses none of Causeway's code, so
// its count of missing and repeated records is an independent judgement of a journey.
type application struct {
	t     *testing.T
	group string
	host  simulation.Host

	client  *kgo.Client // nil while the application is stopped
	polling sync.WaitGroup
	written int

	mu    sync.Mutex
	reads map[string]int // by value; guarded by mu
}

func (c *company) application(group string) *application {
	if c.apps[group] == nil {
		app := &application{t: c.t, group: group, host: c.bed.Network.Host(simulation.Apps), reads: map[string]int{}}
		c.t.Cleanup(app.close)
		c.apps[group] = app
	}
	return c.apps[group]
}

func (a *application) start(topic, bootstrap string) string {
	require.Nil(a.t, a.client, "%s is running", a.group)
	client, err := kgo.NewClient(
		kgo.SeedBrokers(bootstrap), kgo.Dialer(a.host.Dial), kgo.ClientID(a.group),
		kgo.DefaultProduceTopic(topic), kgo.RecordDeliveryTimeout(2*time.Minute),
		kgo.ConsumerGroup(a.group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(),
	)
	require.NoError(a.t, err)
	a.client = client
	a.polling.Go(func() { a.consume(client) })

	time.Sleep(consumeTime)
	return a.String()
}

func (a *application) consume(client *kgo.Client) {
	ctx := context.Background()
	for {
		fetches := client.PollFetches(ctx)
		if fetches.IsClientClosed() {
			return
		}
		a.mu.Lock()
		fetches.EachRecord(func(r *kgo.Record) { a.reads[string(r.Value)]++ })
		a.mu.Unlock()
		_ = client.CommitUncommittedOffsets(ctx) // a failure shows as repeated records
	}
}

func (a *application) produce(count int) string {
	require.NotNil(a.t, a.client, "%s is not running", a.group)
	for range count { // one batch for each record, so that the batches do not depend on the scheduler
		a.written++
		number := strconv.Itoa(a.written)
		require.NoError(a.t, a.client.ProduceSync(a.t.Context(), kgo.KeyStringRecord(number, number)).FirstErr())
	}

	time.Sleep(consumeTime)
	return a.String()
}

func (a *application) stop() string {
	require.NotNil(a.t, a.client, "%s is not running", a.group)
	a.close()
	return "ok"
}

func (a *application) close() {
	if a.client != nil {
		a.client.Close()
		a.polling.Wait()
		a.client = nil
	}
}

// String says what the application has read since the start of the journey.
func (a *application) String() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	repeated := 0
	for _, count := range a.reads {
		repeated += count - 1
	}
	return fmt.Sprintf("%s has read %d of %d records, and has repeated %d", a.group, len(a.reads), a.written, repeated)
}
