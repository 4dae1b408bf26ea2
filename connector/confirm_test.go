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
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/test/kfaketest"
	"github.com/causeway-mirror/causeway/test/testkit"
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

func TestWaitFailsWhenTheTargetHasDeletedRecordsThatTheSourceRetains(t *testing.T) {
	t.Parallel()
	const day, hour = "86400000", "3600000"
	for name, test := range map[string]struct {
		retention string // retention of the source topic, whose record is two hours old
		policy    topicconfig.Policy
		ok        bool
	}{
		"retained":         {retention: day},
		"retained forever": {retention: "-1"},
		"expired":          {retention: hour, ok: true},
		"overridden":       {retention: day, policy: topicconfig.Policy{Overrides: map[string]string{"retention.ms": hour}}, ok: true},
		"excluded":         {retention: day, policy: topicconfig.Policy{Exclude: []string{"retention.ms"}}, ok: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newConfigFixture(t)
			require.NoError(t, l.source.CreateTopic("orders", 1, map[string]string{"retention.ms": test.retention}))
			cl := kfaketest.NewClient(t, l.source)
			produce(t, cl, &kgo.Record{Topic: "orders", Value: []byte("x"), Timestamp: time.Now().Add(-2 * time.Hour)})
			l.mirror(func(cfg *connector.Config, _ *handler.Config) { cfg.TopicConfigs = test.policy })
			caughtUp(t, l.connector, "orders")

			require.NoError(t, l.target.DeleteRecords("orders-copy", 0, 1))
			_, ok, err := l.connector.Waiter.WaitCaughtUp(t.Context(), "orders", 0)
			require.Equal(t, test.ok, ok, err)
			require.Equal(t, test.ok, err == nil, err)
			require.Equal(t, !test.ok, l.reports(status.TargetDeletedRecords))

			latest, err := route.ParseOffsetSpec("latest")
			require.NoError(t, err)
			require.NoError(t, l.connector.Commands.Reset(t.Context(), parts("orders", 1)[0], connector.Reset{To: latest}))
			caughtUp(t, l.connector, "orders") // the operator has accepted the loss
			require.False(t, l.reports(status.TargetDeletedRecords))
		})
	}
}

func (l *configFixture) reports(code status.Code) bool {
	return status.Has(l.connector.Status.Partitions()[0].Conditions, code)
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

func TestPeriodicCheckReportsDeletedRecordsWhileTheSourceRetainsThem(t *testing.T) {
	t.Parallel()
	l := newQuietTopic(t)
	require.NoError(t, l.target.DeleteRecords("orders-copy", 0, 1))
	l.awaitReport(status.TargetDeletedRecords, true)
	require.NoError(t, l.source.DeleteRecords("orders", 0, 1))
	l.awaitReport(status.TargetDeletedRecords, false)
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
