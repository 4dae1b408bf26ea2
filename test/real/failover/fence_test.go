package failover

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	plans "github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

// A worker that resumes may notice its stop before it sends. The test therefore also sends the worker's next batch itself.
func TestFailoverFencesAFrozenWorker(t *testing.T) {
	t.Parallel()
	w := newWatched(t, true, "")
	w.produce(t, time.Now())
	w.start()
	w.awaitCopied(2)
	w.worker.Pause()
	w.produce(t, time.Now())

	var plan plans.Plan
	out := w.api().CLI("failover", "--accept", string(status.SourceReachable), "--yes", "-o", "json").OK(t)
	require.NoError(t, json.Unmarshal([]byte(out), &plan))
	for _, warning := range plan.Warnings {
		require.NotEqual(t, status.FenceUnavailable, warning.Code)
	}
	p := route.Partition{Topic: plan.Partitions[0].TargetTopic}
	require.NoError(t, w.target.Client(t).ProduceSync(t.Context(), &kgo.Record{Topic: p.Topic, Value: []byte("new")}).FirstErr())
	w.worker.Resume()

	client, err := wire.NewClient(cluster.Config{Name: "target", Bootstrap: w.target.Bootstrap()}, hclog.NewNullLogger())
	require.NoError(t, err)
	defer client.Close()
	log, err := logscan.Open(t.Context(), client, p, false)
	require.NoError(t, err)
	require.NoError(t, log.Each(t.Context(), 0, 1, func(b batch.Batch) (bool, error) {
		b.Patch(batch.Producer{ID: b.ProducerID(), Epoch: b.ProducerEpoch(), Sequence: b.BaseSequence() + 1})
		require.ErrorIs(t, client.Write(t.Context(), log.Leader(), p, b), kerr.InvalidProducerEpoch)
		return false, nil
	}))
	w.worker.Stop()
	var stored []string
	for _, r := range kafkatest.Records(t, w.target.Bootstrap(), p.Topic)[0] {
		stored = append(stored, fmt.Sprint(r.Offset, " ", string(r.Value)))
	}
	require.Equal(t, []string{"0 v", "2 new"}, stored, "the fence has offset 1")
}
