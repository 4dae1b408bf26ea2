package connector_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// logRecorder records log output, and keeps it if the test fails.
type logRecorder struct{ testkit.Buffer }

func newLogRecorder(t *testing.T) *logRecorder {
	t.Helper()
	w := &logRecorder{}
	testkit.KeepLog(t, "connector", w.String)
	return w
}

func (w *logRecorder) count(text string) int { return strings.Count(w.String(), text) }

// recompresses returns the fields of the warning for a target topic whose brokers recompress batches.
func recompresses(topic, codec string) string {
	return "topic=" + topic + " compression_type=" + codec
}

// If a target topic sets compression.type, its brokers recompress the batches, which cancels the CPU savings of
// forwarding them compressed. The worker must log one warning.
func TestRecompressingTargetLogsOneWarning(t *testing.T) {
	t.Parallel()
	kc := kfaketest.NewCluster(t, kfake.SeedTopics(2, "orders", "plain"))
	require.NoError(t, kc.CreateTopic("orders-copy", 2, map[string]string{"compression.type": "gzip"}))
	cl := kfaketest.NewClient(t, kc, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	all := append(parts("orders", 2), parts("plain", 2)...)
	for _, p := range all {
		produce(t, cl, &kgo.Record{Topic: p.Topic, Partition: p.Partition, Value: []byte("a")})
	}
	store := openDir(t, t.TempDir())
	log := newLogRecorder(t)
	c, _, _ := startLogged(t, bootstraps{kc.ListenAddrs(), kc.ListenAddrs()}, store, log, func(*connector.Config, *handler.Config) {})
	c.Assignment.Add(all...)
	testkit.AwaitTrue(t, func() bool { return log.count(recompresses("orders-copy", "gzip")) == 1 })
	awaitCopied(t, c, all...)
	require.Equal(t, 1, log.count("compression_type="))
	require.Regexp(t, `\[WARN\].* compression_type=`, log.String())
}
