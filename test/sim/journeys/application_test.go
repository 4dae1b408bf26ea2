package journeys

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/backoff"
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
	written atomic.Int64

	traffic    sync.WaitGroup
	endTraffic context.CancelFunc // nil without traffic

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
		require.NoError(a.t, a.produceNext())
	}

	time.Sleep(consumeTime)
	return a.String()
}

func (a *application) produceNext() error {
	number := strconv.FormatInt(a.written.Add(1), 10)
	return a.client.ProduceSync(context.Background(), kgo.KeyStringRecord(number, number)).FirstErr()
}

// startTraffic produces one record in each interval, during the following steps.
func (a *application) startTraffic(interval string) {
	require.NotNil(a.t, a.client, "%s is not running", a.group)
	pause, err := time.ParseDuration(interval)
	require.NoError(a.t, err)

	ctx, cancel := context.WithCancel(a.t.Context())
	a.endTraffic = cancel
	a.traffic.Go(func() {
		for backoff.Sleep(ctx, pause) {
			if err := a.produceNext(); err != nil {
				a.t.Errorf("%s cannot produce: %v", a.group, err)
			}
		}
	})
}

func (a *application) stopTraffic() {
	if a.endTraffic != nil {
		a.endTraffic()
		a.traffic.Wait()
		a.endTraffic = nil
	}
}

// missingIn says whether the values of a topic lack any of the application's records. It gives no counts, because those of
// traffic depend on the duration of the steps.
func (a *application) missingIn(values []string) string {
	var missing []int64
	for number := int64(1); number <= a.written.Load(); number++ {
		if !slices.Contains(values, strconv.FormatInt(number, 10)) {
			missing = append(missing, number)
		}
	}

	switch count := int64(len(missing)); {
	case count == 0:
		return "no record is missing"
	case count == a.written.Load():
		return "all records are missing"
	case missing[count-1] == count:
		return "the oldest records are missing"
	}
	return fmt.Sprint("these records are missing: ", missing)
}

func (a *application) stop() string {
	require.NotNil(a.t, a.client, "%s is not running", a.group)
	a.close()
	return "ok"
}

func (a *application) close() {
	a.stopTraffic()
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
	return fmt.Sprintf("%s has read %d of %d records, and has repeated %d", a.group, len(a.reads), a.written.Load(), repeated)
}
