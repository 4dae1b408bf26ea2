package clients

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/status"
)

// watched returns a cluster of three brokers and a Set whose first probe has succeeded.
func watched(t *testing.T, role string) (*kfake.Cluster, *Set) {
	t.Helper()
	fake, err := kfake.NewCluster(kfake.NumBrokers(3))
	require.NoError(t, err)
	t.Cleanup(fake.Close)
	s, err := New(role, cluster.Config{Bootstrap: fake.ListenAddrs()}, hclog.NewNullLogger())
	require.NoError(t, err)
	t.Cleanup(s.Close)
	require.Zero(t, s.Status(), "nothing is known before the first probe")
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { s.Watch(ctx) })
	t.Cleanup(func() { stop(); running.Wait() })
	awaitReachable(t, s)
	return fake, s
}

func awaitReachable(t *testing.T, s *Set) {
	t.Helper()
	require.Eventually(t, func() bool {
		o := s.Status()
		return len(o.Current(time.Now(), status.SourceUnknown)) == 0
	}, 20*time.Second, 10*time.Millisecond)
}

func awaitOutage(t *testing.T, s *Set, code status.Code) status.Condition {
	t.Helper()
	require.Eventually(t, func() bool { return status.Has(s.Status().Conditions, code) }, 10*time.Second, 10*time.Millisecond)
	return s.Status().Conditions[0]
}

func TestDeadClusterIsUnreachableSinceTheFirstFailedProbe(t *testing.T) {
	t.Parallel()
	fake, s := watched(t, cluster.RoleTarget)
	fake.Close()
	outage := awaitOutage(t, s, status.TargetUnreachable)
	require.GreaterOrEqual(t, time.Since(outage.Since), unreachableAfter)
	require.Contains(t, outage.Message, "127.0.0.1:")
	require.Contains(t, outage.Message, "connection refused")
}

func TestHangingClusterIsUnreachableUntilItResponds(t *testing.T) {
	t.Parallel()
	fake, s := watched(t, cluster.RoleSource)
	hang, respond := context.WithCancel(t.Context())
	defer respond()
	fake.Control(func(kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		if hang.Err() == nil {
			fake.SleepControl(func() { <-hang.Done() })
		}
		return nil, nil, false
	})
	require.Contains(t, awaitOutage(t, s, status.SourceUnreachable).Message, "127.0.0.1:")
	respond()
	awaitReachable(t, s)
}

func TestOneHangingBrokerIsNotAnOutage(t *testing.T) {
	t.Parallel()
	fake, s := watched(t, cluster.RoleSource)
	hanging := sync.OnceValue(fake.CurrentNode) // the broker that receives the next probe
	fake.Control(func(kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		if fake.CurrentNode() == hanging() && t.Context().Err() == nil {
			fake.SleepControl(func() { <-t.Context().Done() })
		}
		return nil, nil, false
	})
	require.Never(t, func() bool { return len(s.Status().Conditions) > 0 }, probeInterval+unreachableAfter+time.Second, 10*time.Millisecond)
}
