package clients

import (
	"context"
	"net/netip"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/network"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Regression test: behind a proxy that silently drops idle connections, the next request waited for its timeout. The broker
// requires a login, because it would close a connection whose pings break the SASL exchange.
func TestNoClientWaitsOnAConnectionThatWasDroppedWhileIdle(t *testing.T) {
	t.Parallel()
	const interval, idleTimeout = 50 * time.Millisecond, 2 * time.Second
	fake := kfaketest.NewCluster(t, kfake.SeedTopics(1, "t"), kfake.EnableSASL(), kfake.Superuser("PLAIN", "u", "p"))
	proxy, err := kafkatest.NewProxy(fake.ListenAddrs()[0])
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, proxy.Close()) })
	proxy.AdvertiseInsteadOf(int(netip.MustParseAddrPort(fake.ListenAddrs()[0]).Port()))
	proxy.DropIdle(idleTimeout)
	limits := network.DefaultMonitorConfig()
	limits.Interval, limits.MaxIdle = interval, 4*interval
	cfg := cluster.Config{
		Bootstrap: []string{proxy.Addr()}, SASL: cluster.SASL{Mechanism: "PLAIN", Username: "u", Password: "p"},
		Monitor: network.NewMonitor(limits, hclog.NewNullLogger()),
	}
	s, err := New(cluster.RoleTarget, cfg, hclog.NewNullLogger())
	require.NoError(t, err)
	t.Cleanup(s.Close)
	franz, err := NewFranz(t.Context(), cfg, "state", kgo.DefaultProduceTopic("t"))
	require.NoError(t, err)
	t.Cleanup(franz.Close)
	dedicated, err := s.Data.Dial(t.Context(), 0)
	require.NoError(t, err)
	t.Cleanup(dedicated.Close)
	useAll := func() {
		ctx, cancel := context.WithTimeout(t.Context(), DataTimeout-time.Second) // below every request timeout
		defer cancel()
		_, err := dedicated.Call(ctx, kmsg.NewPtrMetadataRequest())
		require.NoError(t, err, "wire")
		_, err = s.Groups.GroupMetadata(ctx, "g")
		require.NoError(t, err, "groups")
		require.NoError(t, franz.ProduceSync(ctx, kgo.StringRecord("x")).FirstErr(), "franz-go")
		_, err = s.Admin.TopicConfigs(ctx, "t")
		require.NoError(t, err, "sarama")
	}

	useAll()
	testkit.AwaitTrue(t, func() bool { return proxy.LongestIdle() > idleTimeout })
	useAll()
}
