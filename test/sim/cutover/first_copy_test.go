package cutover

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/status"
)

func TestForeignRecordsBeforeAResetAreListed(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		w.a.produce("orders", 5)
		m := w.run()
		m.checkpointed()
		m.Stop()
		require.NoError(t, w.a.fake.DeleteRecords("orders", 0, 1))
		require.NoError(t, w.b.fake.DeleteTopic("orders"))
		w.b.create("orders", 1)
		w.b.produce("orders", 3)
		m = w.run()
		m.awaitCondition(status.TargetLostRecords, true)

		m.succeed("partitions", "reset", "--topic", "orders", "--partition", "0", "--to", "earliest", "--yes")
		m.checkpointed()
		require.Equal(t, []string{"foreign b 0-3"}, m.gapRanges())
	})
}

// continueOtherMirror makes the route start at an offset of partition 0, although the target topic has records.
func (w *world) continueOtherMirror(topic string, offset int64) {
	w.route = `start: "group:other-mirror"`
	w.a.Commit("other-mirror", topic, 0, offset)
}

func TestRecordsOnTheTargetOfAnEmptySourceAreListed(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		w.continueOtherMirror("orders", 0)
		w.b.create("orders", 1)
		w.b.produce("orders", 3)
		m := w.run()
		m.checkpointed()
		require.Equal(t, []string{"foreign b 0-3"}, m.gapRanges())
	})
}
