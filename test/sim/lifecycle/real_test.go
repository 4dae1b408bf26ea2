package lifecycle

import (
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
)

// realCluster is a real broker that is connected to the test's network.
type realCluster struct {
	t         *testing.T
	kafka     *kafkatest.Cluster
	listeners []net.Listener
}

func startReal(t *testing.T, n *simulation.Network, s *site, id string) cluster {
	t.Helper()
	id = base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, "%-16s", id))
	r := &realCluster{t: t, kafka: kafkatest.Start(t, kafkatest.Options{Heap: "256m", ClusterID: id, Config: map[string]string{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS",
		"broker.session.timeout.ms":       "15000", // a busy machine must not fence the only broker
		"log.cleaner.min.cleanable.ratio": "0.001",
		// The step `clean` applies the retention, so that the oracle knows who has deleted a record.
		"log.initial.task.delay.ms": "86400000", "log.retention.check.interval.ms": "86400000",
	}})}
	advertised := r.kafka.Broker(0).Addr()
	for _, address := range []string{s.address, advertised} {
		l := n.Listen(s.name, address)
		r.listeners = append(r.listeners, l)
		go simulation.Serve(l, func(client net.Conn) {
			broker, err := net.Dial("tcp", advertised)
			if err != nil {
				return
			}
			defer broker.Close()
			go func() {
				io.Copy(client, broker)
				client.Close()
			}()
			io.Copy(broker, client)
		})
	}
	return r
}

func (r *realCluster) close() {
	for _, l := range r.listeners {
		l.Close()
	}
	require.NoError(r.t, r.kafka.Broker(0).Kill())
}

// loseNewest truncates the last segments while the broker is down, as a power failure does. The broker then recovers
// its indexes and producer snapshots, and starts a new leader epoch.
func (r *realCluster) loseNewest(topic string, batches int) {
	broker := r.kafka.Broker(0)
	checkpoint := r.logStartCheckpoint()
	require.NoError(r.t, broker.Kill())
	require.NoError(r.t, os.WriteFile(filepath.Join(broker.Dir, "data", "log-start-offset-checkpoint"), checkpoint, 0o600))

	dirs, _ := filepath.Glob(filepath.Join(broker.Dir, "data", topic+"-[0-9]"))
	for _, dir := range dirs {
		segments, _ := filepath.Glob(filepath.Join(dir, "*.log"))
		content, err := os.ReadFile(segments[len(segments)-1])
		require.NoError(r.t, err)
		require.NoError(r.t, os.Truncate(segments[len(segments)-1], int64(withoutLastBatches(content, batches))))
	}
	require.NoError(r.t, broker.Start(r.t.Context()))
}

// logStartCheckpoint returns the file in which a broker stores its log start offsets. This broker never writes that file,
// because log.initial.task.delay.ms also delays the checkpoints. Deleted records would therefore return after a kill.
func (r *realCluster) logStartCheckpoint() []byte {
	client := r.kafka.Client(r.t)
	defer client.Close()
	starts, err := kadm.NewClient(client).ListStartOffsets(r.t.Context())
	require.NoError(r.t, err)

	var lines []string
	starts.Each(func(start kadm.ListedOffset) {
		if start.Err == nil {
			lines = append(lines, fmt.Sprintf("%s %d %d\n", start.Topic, start.Partition, start.Offset))
		}
	})
	const version = 0
	return fmt.Appendf(nil, "%d\n%d\n%s", version, len(lines), strings.Join(lines, ""))
}

// compact only waits, because the log cleaner runs by itself. The oracle accepts compaction at any time.
func (*realCluster) compact(string) { time.Sleep(2 * time.Second) }

func (*realCluster) replicas(int) int { return 1 }

func (*realCluster) delayWrites(string, time.Time)    {}
func (*realCluster) delayListGroups(time.Duration)    {}
func (*realCluster) failRequests(kmsg.Key, time.Time) {}

// setOffline is impossible with one broker.
func (*realCluster) setOffline(string, int32, bool) bool { return false }
