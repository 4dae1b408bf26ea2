package app

import (
	"context"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// proxiedRoute is a process that reaches each cluster through a proxy, and keeps its state on the target.
type proxiedRoute struct {
	t                  *testing.T
	target             *kfake.Cluster
	toSource, toTarget *kafkatest.Proxy
	producer, consumer *kgo.Client
	route              *Route
	records            int
	pings              *atomic.Int64 // to the target
	replaced           atomic.Bool   // the monitor has closed silent connections

	mu       sync.Mutex
	warnings []string
}

// Accept implements hclog.SinkAdapter.
func (r *proxiedRoute) Accept(_ string, level hclog.Level, message string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if level >= hclog.Warn {
		r.warnings = append(r.warnings, message)
	}
	if slices.Contains(args, "connections") {
		r.replaced.Store(true)
	}
}

func (r *proxiedRoute) takeWarnings() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := strings.Join(r.warnings, "\n")
	r.warnings = nil
	return all
}

func startProxiedRoute(t *testing.T, delivery string) *proxiedRoute {
	t.Helper()
	side := func(id string, opts ...kgo.Opt) (*kfake.Cluster, *kafkatest.Proxy, *kgo.Client) {
		c := embedded(t, id, 1, "orders")
		proxy, err := kafkatest.NewProxy(c.ListenAddrs()[0])
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, proxy.Close()) })
		proxy.AdvertiseInsteadOf(int(netip.MustParseAddrPort(c.ListenAddrs()[0]).Port()))
		client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(c.ListenAddrs()...))...)
		require.NoError(t, err)
		t.Cleanup(client.Close)
		return c, proxy, client
	}
	r := &proxiedRoute{t: t}
	_, r.toSource, r.producer = side("source", kgo.DefaultProduceTopic("orders"))
	r.target, r.toTarget, r.consumer = side("target", kgo.ConsumeTopics("orders"))
	r.pings = r.toTarget.CountRequests(kmsg.ApiVersions)
	f, prog := new(config.DefaultForRun()), bothRoles()
	f.Route.Source.Bootstrap, f.Route.Target.Bootstrap = []string{r.toSource.Addr()}, []string{r.toTarget.Addr()}
	f.Route.Delivery = delivery
	f.Route.Topics.Include = []string{"orders"}
	f.Server.Listen = "127.0.0.1:0"
	f.SelectBackend()
	log := hclog.NewInterceptLogger(&hclog.LoggerOptions{Level: hclog.Off})
	log.RegisterSink(r)
	prog.Log = log
	p, err := launch(t, f, prog)
	require.NoError(t, err)
	r.route, _ = p.routes.Route(route.ID{Name: route.DefaultName})
	r.copyRecord()
	r.awaitHealthy()
	r.awaitProbes()
	r.takeWarnings()
	return r
}

func (r *proxiedRoute) awaitHealthy() {
	r.t.Helper()
	testkit.AwaitTrue(r.t, func() bool { return r.route.Mirror().Status().Route.Healthy })
}

// awaitProbes waits until the probe connections are open: one to the source, and two to the target, which holds the state.
func (r *proxiedRoute) awaitProbes() {
	r.t.Helper()
	testkit.AwaitTrue(r.t, func() bool { return r.toSource.Probes() >= 1 && r.toTarget.Probes() >= 2 })
}

// copyRecord waits until a new record is on the target.
func (r *proxiedRoute) copyRecord() {
	r.t.Helper()
	r.records++
	value := strconv.Itoa(r.records)
	require.NoError(r.t, r.producer.ProduceSync(r.t.Context(), kgo.StringRecord(value)).FirstErr())
	r.consume(value)
}

// consume fails unless the next record on the target has the given value.
func (r *proxiedRoute) consume(value string) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), testkit.Timeout)
	defer cancel()
	fetches := r.consumer.PollRecords(ctx, 1)
	require.NoError(r.t, fetches.Err())
	require.Equal(r.t, value, string(fetches.Records()[0].Value))
}

// Regression test: only the request timeouts detected a connection that had died without a reset.
func TestSilentConnectionsAreReplacedWithoutAnAlarm(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	for name, fault := range map[string]func(*proxiedRoute){
		"all connections":        func(r *proxiedRoute) { r.toSource.Drop(); r.toTarget.Drop() },
		"requests":               func(r *proxiedRoute) { r.toSource.DropRequests(); r.toTarget.DropRequests() },
		"responses":              func(r *proxiedRoute) { r.toSource.DropResponses(); r.toTarget.DropResponses() },
		"the Produce connection": func(r *proxiedRoute) { r.toTarget.DropAtRequest(kmsg.Produce, cluster.DefaultClientID) },
		"a Fetch connection":     func(r *proxiedRoute) { r.toSource.DropAtRequest(kmsg.Fetch, cluster.DefaultClientID) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := startProxiedRoute(t, route.ExactlyOnce)
			fault(r)
			for range 3 { // a long poll may still deliver the first record
				r.copyRecord()
			}
			// While the partition moves between the two fetch loops, one of them can copy all these records although the
			// connection of the other one is silent.
			testkit.AwaitTrue(t, r.replaced.Load)
			r.copyRecord()

			_, err := r.route.backend.Store.Load(t.Context(), []route.Partition{{Topic: "orders"}})
			require.NoError(t, err)
			r.awaitHealthy()
			require.Empty(t, r.takeWarnings(), "a request that reaches its timeout causes a warning")
		})
	}
}

// While the target waits for its replicas, a Produce connection is silent and new connections work.
func TestSlowProduceResponseCausesNoDuplicateAndNoReconnectLoop(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	for delivery, mostRequests := range map[string]int32{route.AtLeastOnce: 1, route.ExactlyOnce: 2} {
		t.Run(delivery, func(t *testing.T) {
			t.Parallel()
			r := startProxiedRoute(t, delivery)
			var requests atomic.Int32
			replicated, stop := context.WithCancel(t.Context())
			defer stop()
			r.target.ControlKey(kmsg.Produce.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
				r.target.KeepControl()
				if req.(*kmsg.ProduceRequest).Topics[0].Topic == "orders" && replicated.Err() == nil {
					requests.Add(1)
					r.target.SleepControl(func() { <-replicated.Done() })
				}
				return nil, nil, false
			})
			require.NoError(t, r.producer.ProduceSync(t.Context(), kgo.StringRecord("slow")).FirstErr())
			testkit.AwaitTrue(t, func() bool { return requests.Load() > 0 })
			enough := r.pings.Load() + 20 // several times the response timeout
			testkit.AwaitTrue(t, func() bool { return r.pings.Load() >= enough })
			stop()
			r.consume("slow")
			r.copyRecord()
			require.LessOrEqual(t, requests.Load(), mostRequests)
		})
	}
}
