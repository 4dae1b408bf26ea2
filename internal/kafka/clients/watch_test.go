package clients

import (
	"context"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// watched returns a cluster of three brokers and a Set whose first probe has succeeded.
func watched(t testing.TB, role string) (*kfake.Cluster, *Set) {
	t.Helper()
	fake := kfaketest.NewCluster(t, kfake.NumBrokers(3))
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

func awaitReachable(t testing.TB, s *Set) {
	t.Helper()
	testkit.AwaitTrue(t, func() bool {
		o := s.Status()
		return len(o.Current(time.Now(), status.SourceUnknown)) == 0
	})
}

func awaitOutage(t testing.TB, s *Set, code status.Code) status.Condition {
	t.Helper()
	started := time.Now()
	testkit.AwaitTrue(t, func() bool { return status.Has(s.Status().Conditions, code) })
	require.Less(t, time.Since(started), 2*unreachableAfter)
	return s.Status().Conditions[0]
}

func TestDeadClusterIsUnreachableSinceTheFirstFailedProbe(t *testing.T) {
	t.Parallel()
	kfaketest.Simulate(t, func(t *kfaketest.T) {
		fake, s := watched(t, cluster.RoleTarget)
		fake.Close()
		outage := awaitOutage(t, s, status.TargetUnreachable)
		require.GreaterOrEqual(t, time.Since(outage.Since), unreachableAfter)
		require.Contains(t, outage.Message, "localhost:")
		require.Contains(t, outage.Message, syscall.ECONNREFUSED.Error())
	})
}

func TestHangingClusterIsUnreachableUntilItResponds(t *testing.T) {
	t.Parallel()
	kfaketest.Simulate(t, func(t *kfaketest.T) {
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
		require.Contains(t, awaitOutage(t, s, status.SourceUnreachable).Message, "localhost:")
		respond()
		awaitReachable(t, s)
	})
}

func TestOneHangingBrokerIsNotAnOutage(t *testing.T) {
	t.Parallel()
	kfaketest.Simulate(t, func(t *kfaketest.T) {
		fake, s := watched(t, cluster.RoleSource)
		// The end of the test wakes the control function. kfake deadlocks if it is closed before that function has returned.
		t.Cleanup(synctest.Wait)
		hanging := sync.OnceValue(fake.CurrentNode) // the broker that receives the next probe
		fake.Control(func(kmsg.Request) (kmsg.Response, error, bool) {
			fake.KeepControl()
			if fake.CurrentNode() == hanging() && t.Context().Err() == nil {
				fake.SleepControl(func() { <-t.Context().Done() })
			}
			return nil, nil, false
		})
		require.Never(t, func() bool { return len(s.Status().Conditions) > 0 }, probeInterval+unreachableAfter+time.Second, 10*time.Millisecond)
	})
}

func TestOutageWithoutAnErrorNamesTheProxy(t *testing.T) {
	t.Parallel()
	cfg := cluster.Config{Bootstrap: []string{"kafka:9092"}, Proxy: "http://me:s3cr3t@proxy:3128"}
	s, err := New(cluster.RoleSource, cfg, hclog.NewNullLogger())
	require.NoError(t, err)
	defer s.Close()
	s.state.waiting = time.Now().Add(-unreachableAfter)

	require.Contains(t, s.Status().Conditions[0].Message, "http://proxy:3128")
}
