package cluster_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/status"
)

func TestControllerIsNotCaughtUpWithAHangingTransactionOrAMistypedTopic(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	b, _ := l.startCluster(t, 0)
	const topic = "held-back"
	l.kafka.CreateTopic(t, topic, 1, nil)
	l.kafka.Load(t, topic, 0, 100)
	w := l.newWorker(t, "one", routeKey("transaction_stall_timeout: 100ms")...)
	w.Start()
	addTopic(b, topic)
	b.API().AwaitCaughtUp(topic)

	open := l.kafka.Client(t, kgo.TransactionalID(topic), kgo.TransactionTimeout(5*time.Minute), kgo.DefaultProduceTopic(topic))
	require.NoError(t, open.BeginTransaction())
	require.NoError(t, open.ProduceSync(t.Context(), kgo.StringRecord("open")).FirstErr())
	l.kafka.Load(t, topic, 100, 50)
	b.API().Require(http.StatusRequestTimeout, http.MethodGet, "/api/v1/wait?timeout=1s", "")
	b.API().AwaitBody("/api/v1/status", http.StatusOK, `"held_back_records":51`)
	b.API().AwaitBody("/api/v1/status", http.StatusOK, `"code":"`+string(status.TransactionStalled))
	b.API().AwaitBody("/readyz", http.StatusServiceUnavailable, topic+"-0")
	require.NoError(t, open.EndTransaction(t.Context(), kgo.TryAbort))
	b.API().AwaitCaughtUp("")

	b.API().Await(http.MethodPost, "/api/v1/topics", `{"topic":"held-bacq","partitions":1}`)
	b.API().AwaitBody("/api/v1/wait?timeout=5s", http.StatusServiceUnavailable, `\"`+topic+`\"`)
	b.API().AwaitBody("/api/v1/events?type=pattern_matches_nothing", http.StatusOK, "held-bacq")
	b.API().AwaitCaughtUp(topic)

	l.kafka.DeleteTopic(t, topic+".copy")
	require.Error(t, b.API().Get("/api/v1/wait?timeout=1s&topic="+topic).Err())
	w.Stop()
	b.Stop()
}
