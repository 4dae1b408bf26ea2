package versions_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/statelog"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/kvtest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Kafka 1.1.1 delays a response to enforce a quota, here for many seconds. Kafka 2.4.1
// responds at once and expects the client to wait (KIP-219).
func TestQuotaIsReportedAsThrottlingAndNotAsAnOutage(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	for side, limit := range map[string]struct {
		quota      string
		batchBytes int
	}{
		cluster.RoleSource: {"consumer_byte_rate", 200_000}, // Kafka 2.4.1 never returns a batch that exceeds the quota by itself
		cluster.RoleTarget: {"producer_byte_rate", 900_000},
	} {
		t.Run(side, func(t *testing.T) {
			t.Parallel()
			onVersions(t, []string{kafkatest.Kafka1, kafkatest.Kafka2}, func(r *rig) {
				t := r.t
				r.clientID = r.source
				r.cfg.ShutdownTimeout = time.Second
				r.setQuota(limit.quota, 50_000)
				// The mirror cannot copy these records within the deadline, so the partition keeps lagging.
				kafkatest.Load(t, r.kafka.Bootstrap(), kafkatest.LoadOptions{
					Topic: r.source, Records: 10_000, ValueBytes: 1000, Codec: "none", BatchBytes: limit.batchBytes, Linger: time.Second,
				})
				r.start()
				r.poll(func() (bool, any) {
					s := r.shown()
					require.False(t, status.Has(r.connector.Status.BrokerConditions(), status.SourceBrokerUnreachable))
					throttled := r.counter("causeway_throttle_seconds_total", side) > 0
					return throttled && s.Throttled != "" && s.Acked > 0, s
				})
				require.Zero(t, r.counter("causeway_fetch_errors_total", "NETWORK_EXCEPTION"))
				require.Zero(t, r.counter("causeway_produce_errors_total", "NETWORK_EXCEPTION"))
			})
		})
	}
}

// The state topic shares a quota for the user with the data path, which uses all of it. The test has its own broker,
// because the quota applies to every client.
func TestStateWritesSucceedWhileTheDataPathIsThrottled(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	r := newRig(t, kafkatest.Start(t, kafkatest.Options{LongSessions: true}))
	kafkatest.Load(t, r.kafka.Bootstrap(), kafkatest.LoadOptions{Topic: r.source, Records: 30_000, ValueBytes: 1000, Codec: "none"})
	cfg := statelog.DefaultConfig()
	cfg.Cluster, cfg.Topic = cluster.Config{Name: "dst", Bootstrap: r.kafka.Bootstrap()}, "state"
	state, err := statelog.Open(t.Context(), cfg, hclog.NewNullLogger()) // it creates the topic, which may take long
	require.NoError(t, err)
	require.NoError(t, kvtest.Increment(t.Context(), state, "n"))
	require.NoError(t, state.Close())
	cfg.Timeout = 2 * time.Second // less than the throttle times
	state, err = statelog.Open(t.Context(), cfg, hclog.NewNullLogger())
	require.NoError(t, err)
	defer state.Close()
	r.poll(func() (bool, any) { err := kvtest.Increment(t.Context(), state, "n"); return err == nil, err })

	altered, err := kadm.NewClient(r.kafka.Client(t)).AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user"}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 200_000}, {Key: "consumer_byte_rate", Value: 1_000_000}},
	}})
	require.NoError(t, err)
	require.NoError(t, altered[0].Err)
	r.cfg.ShutdownTimeout = time.Second
	r.start()
	var longest time.Duration
	r.poll(func() (bool, any) {
		started := time.Now()
		require.NoError(t, kvtest.Increment(t.Context(), state, "n"))
		require.NoError(t, state.Problem())
		longest = max(longest, time.Since(started))
		s := r.shown()
		return s.Acked > 6000 && status.Has(state.Conditions("any"), status.Throttled), s // more than two quota windows
	})
	t.Log("the longest write took", longest)
}

// setQuota sets a quota for the rig's client ID as kafka-configs.sh does with ZooKeeper.
func (r *rig) setQuota(name string, bytesPerSecond int) {
	t := r.t
	t.Helper()
	quiet := zk.WithLogger(hclog.NewNullLogger().StandardLogger(nil))
	conn, states, err := zk.Connect([]string{r.kafka.ZooKeeper().Addr()}, time.Minute, quiet)
	require.NoError(t, err)
	defer conn.Close()
	for e := range states {
		if e.State == zk.StateHasSession {
			break
		}
	}
	acl := zk.WorldACL(zk.PermAll)
	_, err = conn.Create("/config/clients/"+r.clientID, fmt.Appendf(nil, `{"version":1,"config":{%q:"%d"}}`, name, bytesPerSecond), 0, acl)
	require.NoError(t, err)
	_, err = conn.Create("/config/changes/config_change_", fmt.Appendf(nil, `{"version":2,"entity_path":"clients/%s"}`, r.clientID), zk.FlagSequence, acl)
	require.NoError(t, err)
}

// counter returns the value of the series of a counter that has a label with the given value, or 0.
func (r *rig) counter(name, label string) float64 {
	r.t.Helper()
	families, err := r.metrics.Gather()
	require.NoError(r.t, err)
	for _, family := range families {
		for _, series := range family.GetMetric() {
			for _, pair := range series.GetLabel() {
				if family.GetName() == name && pair.GetValue() == label {
					return series.GetCounter().GetValue()
				}
			}
		}
	}
	return 0
}
