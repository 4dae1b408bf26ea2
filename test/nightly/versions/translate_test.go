package versions_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

// The connector is suspended before each change to a topic, so that replication cannot detect the change. Offset
// translation must detect the change by itself.
func TestTranslateRejectsChangedLogs(t *testing.T) {
	t.Parallel()
	const copied = 20
	refill := func(r *rig, topic string) {
		r.recreate(topic)
		client := r.kafka.Client(r.t, kgo.DefaultProduceTopic(topic))
		for range copied + 5 {
			require.NoError(r.t, client.ProduceSync(r.t.Context(), kgo.StringRecord("other")).FirstErr())
		}
	}
	for name, row := range map[string]struct {
		change func(*rig)
		exact  bool
	}{
		"unchanged":        {func(*rig) {}, true},
		"target-deleted":   {func(r *rig) { r.kafka.DeleteTopic(r.t, r.target) }, false},
		"target-recreated": {func(r *rig) { r.recreate(r.target) }, false},
		"target-refilled":  {func(r *rig) { refill(r, r.target) }, false},
		"target-emptied":   {func(r *rig) { r.kafka.DeleteRecords(r.t, r.target, copied) }, false},
		"source-recreated": {func(r *rig) { r.recreate(r.source) }, false},
		"source-refilled":  {func(r *rig) { refill(r, r.source) }, false},
		"source-emptied":   {func(r *rig) { r.kafka.DeleteRecords(r.t, r.source, copied) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onVersions(t, append(withoutTopicIDs(), kafkatest.Kafka4), func(r *rig) {
				t := r.t
				r.produce(0, copied)
				r.start()
				r.awaitCopied(copied)
				r.connector.Assignment.Suspend()
				row.change(r)
				got, err := r.connector.Translator.Translate(t.Context(), r.partition(), copied)
				require.NoError(t, err)
				require.Equal(t, row.exact, got.Exact, "%+v", got)
				if row.exact {
					require.EqualValues(t, copied, got.TargetOffset)
					return
				}
				require.Equal(t, route.NoOffset, got.TargetOffset)
				require.NotEmpty(t, got.Reason)
			})
		})
	}
}
