package connector_test

import (
	"context"
	"io"
	"reflect"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/storetest"
)

// testConfig is the default configuration with short intervals. The timers that report problems are long, because short
// values would expire on a busy machine. A test that waits for one of those timers uses shortTimers.
func testConfig() connector.Config {
	cfg := connector.ConfigForTests()
	cfg.CommitInterval = 200 * time.Millisecond
	cfg.Timers.RestartInterval, cfg.Timers.PollInterval = 50*time.Millisecond, 100*time.Millisecond
	cfg.Timers.RetryBackoffMax, cfg.Timers.RecreatedTopicAfter = time.Second, 500*time.Millisecond

	// These timers would eventually hide a failure that a test must notice.
	cfg.DataLossGracePeriod = time.Hour
	cfg.Timers.MissingTopicAfter = time.Hour
	cfg.Timers.ReloadInterval = time.Hour
	return cfg
}

// shortTimers makes every timer ten times shorter.
func shortTimers(cfg *connector.Config) {
	cfg.Timers = connector.DefaultTimers()
	for _, timer := range reflect.ValueOf(&cfg.Timers).Elem().Fields() {
		timer.SetInt(timer.Int() / 10)
	}
}

// start runs a connector that copies each topic T to T-copy. stop shuts it down and waits for Run to return.
func start(t testing.TB, src, dst []string, state string, change func(*connector.Config)) (c *connector.Connector, stop func()) {
	t.Helper()
	store := openDir(t, state)
	return startOn(t, src, dst, store, change)
}

// startOn is like start but uses the given store, which stop closes.
func startOn(t testing.TB, src, dst []string, store offsets.Store, change func(*connector.Config)) (c *connector.Connector, stop func()) {
	t.Helper()
	c, _, stop = startWith(t, src, dst, store, change)
	return c, stop
}

// startWith is like startOn and also returns the event log.
func startWith(t testing.TB, src, dst []string, store offsets.Store, change func(*connector.Config)) (c *connector.Connector, eventLog *events.Log, stop func()) {
	t.Helper()
	return startAs(t, src, dst, store, func(cfg *connector.Config, _ *handler.Config) {
		if change != nil {
			change(cfg)
		}
	})
}

// startAs is like startWith and also lets the test change the handler's configuration.
func startAs(t testing.TB, src, dst []string, store offsets.Store, change func(*connector.Config, *handler.Config)) (
	c *connector.Connector, eventLog *events.Log, stop func(),
) {
	t.Helper()
	return startLogged(t, bootstraps{src, dst}, store, t.Output(), change)
}

// newClients returns the clients of a cluster, and closes them when the test ends.
func newClients(t testing.TB, role string, cfg cluster.Config, log hclog.Logger) *clients.Set {
	t.Helper()
	set, err := clients.New(role, cfg, log)
	require.NoError(t, err)
	t.Cleanup(set.Close)
	return set
}

// bootstraps holds the bootstrap servers of both clusters.
type bootstraps struct{ src, dst []string }

// startLogged is like startAs but writes the log to out.
func startLogged(t testing.TB, at bootstraps, store offsets.Store, out io.Writer, change func(*connector.Config, *handler.Config)) (
	c *connector.Connector, eventLog *events.Log, stop func(),
) {
	t.Helper()
	log := hclog.New(&hclog.LoggerOptions{Level: hclog.Debug, Output: out})
	cfg := testConfig()
	hc := handler.DefaultConfig()
	hc.Rename = "{topic}-copy"
	change(&cfg, &hc)
	h, err := handler.New(hc, "src", "dst")
	require.NoError(t, err)
	reg := prometheus.NewRegistry()
	r := route.Route{Source: "src", Target: "dst", Instance: "1"}
	eventLog = events.NewLog(r, "w1", 100, log, reg)
	eventLog.SetStore(store, offsets.MaxEvents)
	source := newClients(t, cluster.RoleSource, cluster.Config{Name: "src", Bootstrap: at.src}, log)
	target := newClients(t, cluster.RoleTarget, cluster.Config{Name: "dst", Bootstrap: at.dst}, log)
	c = connector.New(cfg, connector.Deps{
		Log: log, Registerer: reg, Route: r, Worker: "w1", Store: store, Events: eventLog, Handler: h,
		Source: source, Target: target,
	})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		err := c.Run(ctx)
		source.Close()
		target.Close()
		done <- err
	}()
	stopped := false
	stop = func() {
		if stopped {
			return
		}
		stopped = true
		cancel()
		require.NoError(t, <-done)
		require.NoError(t, store.Close())
	}
	t.Cleanup(stop)
	return c, eventLog, stop
}

// openDir opens a store in a directory. The caller must close it, usually by stopping its connector.
func openDir(t testing.TB, dir string) *storetest.Dir {
	t.Helper()
	store, err := storetest.OpenDir(dir)
	require.NoError(t, err)
	return store
}

func TestTopicIsCopiedAndResumed(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	state := t.TempDir()
	k.CreateTopic(t, "copied", 3, nil)
	kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{Topic: "copied", Records: 20_000, Headers: 2})
	parts := []route.Partition{{Topic: "copied", Partition: 0}, {Topic: "copied", Partition: 1}, {Topic: "copied", Partition: 2}}

	for round := range 3 {
		c, stop := start(t, k.Bootstrap(), k.Bootstrap(), state, nil)
		c.Assignment.Add(parts...)
		caughtUp(t, c, "copied")
		stop()
		d := kafkatest.Compare(t, k.Bootstrap(), k.Bootstrap(), "copied", "copied-copy")
		require.True(t, d.Equal(), d.String())
		kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{Topic: "copied", First: 20_000 + round*1000, Records: 1000})
	}
}
