package cluster_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kafkatest"
)

func TestControllerIsNotCaughtUpWithAHangingTransactionOrAMistypedTopic(t *testing.T) {
	t.Parallel()
	l, b, _ := startCluster(t, 0)
	const topic = "held-back"
	l.kafka.CreateTopic(t, topic, 1, nil)
	kafkatest.Load(t, l.kafka.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: 100})
	w := newWorker(t, "one", strings.Replace(workerConfig(l, "one", l.zookeeper.Addr()), "route:\n", "route:\n  transaction_stall_timeout: 100ms\n", 1))
	w.start(t)
	b.post(t, "/api/v1/topics", `{"topic":"`+topic+`"}`, http.StatusCreated)
	b.caughtUp(t, topic)
	await := func(path string, want int, text string) {
		t.Helper()
		require.Eventually(t, func() bool {
			code, body := get(t, b.base+path)
			return code == want && strings.Contains(body, text)
		}, catchUpTimeout, poll, "%s: %s", path, text)
	}

	open := l.kafka.Client(t, kgo.TransactionalID(topic), kgo.TransactionTimeout(5*time.Minute), kgo.DefaultProduceTopic(topic))
	require.NoError(t, open.BeginTransaction())
	require.NoError(t, open.ProduceSync(t.Context(), kgo.StringRecord("open")).FirstErr())
	kafkatest.Load(t, l.kafka.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: 50, First: 100})
	code, body := get(t, b.base+"/api/v1/wait?timeout=1s")
	require.Equal(t, http.StatusRequestTimeout, code, body)
	await("/api/v1/status", http.StatusOK, `"held_back_records":51`)
	await("/api/v1/status", http.StatusOK, `"code":"`+string(status.TransactionStalled))
	await("/readyz", http.StatusServiceUnavailable, topic+"-0")
	require.NoError(t, open.EndTransaction(t.Context(), kgo.TryAbort))
	b.caughtUp(t, "")

	b.post(t, "/api/v1/topics", `{"topic":"held-bacq","partitions":1}`, http.StatusCreated)
	await("/api/v1/wait?timeout=5s", http.StatusServiceUnavailable, `\"`+topic+`\"`)
	await("/api/v1/events?type=pattern_matches_nothing", http.StatusOK, "held-bacq")
	b.caughtUp(t, topic)

	l.kafka.DeleteTopic(t, topic+".copy")
	code, body = get(t, b.base+"/api/v1/wait?timeout=5s&topic="+topic)
	require.NotEqual(t, http.StatusOK, code, body)
	w.stop(t)
	b.stop(t)
}
