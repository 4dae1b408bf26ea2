package connector_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestWaitDoesNotSucceedRightAfterTheTargetTopicIsDeleted(t *testing.T) {
	t.Parallel()
	kc := kfaketest.NewCluster(t, kfake.SeedTopics(1, "orders"))
	cl := kfaketest.NewClient(t, kc, kgo.DefaultProduceTopic("orders"))
	produce(t, cl, kgo.StringRecord("x"))
	c, _ := start(t, kc.ListenAddrs(), kc.ListenAddrs(), t.TempDir(), func(cfg *connector.Config) { cfg.LoopInterval = time.Hour })
	c.Assignment.Add(parts("orders", 1)...)
	caughtUp(t, c, "orders")

	_, err := kadm.NewClient(cl).DeleteTopic(t.Context(), "orders-copy")
	require.NoError(t, err)
	_, ok, err := c.Waiter.WaitCaughtUp(t.Context(), "orders", 0)
	require.False(t, ok, "deleted")
	require.Error(t, err)
	require.NoError(t, kc.CreateTopic("orders-copy", 1, nil))
	_, ok, err = c.Waiter.WaitCaughtUp(t.Context(), "orders", 0)
	require.False(t, ok, "recreated")
	require.Error(t, err)
}

func (l *configFixture) reports(code status.Code) bool {
	return status.Has(l.connector.Status.Partitions(false)[0].Conditions, code)
}

func (l *configFixture) awaitReport(code status.Code, want bool) {
	l.t.Helper()
	testkit.AwaitTrue(l.t, func() bool { return l.reports(code) == want })
}

// newQuietTopic mirrors a topic that has one record.
func newQuietTopic(t *testing.T) *configFixture {
	t.Helper()
	l := newConfigFixture(t)
	require.NoError(t, l.source.CreateTopic("orders", 1, nil))
	cl := kfaketest.NewClient(t, l.source)
	produce(t, cl, &kgo.Record{Topic: "orders", Value: []byte("x")})
	l.mirror(nil)
	caughtUp(t, l.connector, "orders")
	return l
}

func TestPeriodicCheckReportsThatTheTargetDeniesIt(t *testing.T) {
	t.Parallel()
	l := newQuietTopic(t)
	var allowed atomic.Bool
	l.target.ControlKey(int16(kmsg.ListOffsets), func(req kmsg.Request) (kmsg.Response, error, bool) {
		l.target.KeepControl()
		resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
		resp.Topics = []kmsg.ListOffsetsResponseTopic{{
			Topic: "orders-copy", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{ErrorCode: kerr.TopicAuthorizationFailed.Code}},
		}}
		return resp, nil, !allowed.Load()
	})
	l.awaitReport(status.TargetFailing, true)
	allowed.Store(true)
	l.awaitReport(status.TargetFailing, false)
}
