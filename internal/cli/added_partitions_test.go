package cli

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/events"
)

// Regression test: a route with modulo added partitions to the target topic, and no event reported added partitions.
func TestPartitionsAreAddedOnlyAsConfiguredAndWithAnEvent(t *testing.T) {
	t.Parallel()
	for mismatch, want := range map[string]struct{ partitions, events int }{"halt": {2, 1}, "modulo": {1, 0}} {
		t.Run(mismatch, func(t *testing.T) {
			t.Parallel()
			r := &repairRig{t: t, a: embedded(t, "orders"), b: embedded(t)}
			_, err := r.admin(r.b).CreateTopic(t.Context(), 1, 1, nil, "orders")
			require.NoError(t, err)
			fill(t, r.a, "orders", kgo.Record{Value: []byte("0")}, kgo.Record{Value: []byte("1"), Partition: 1})
			file := writeFile(t, fmt.Sprintf(`
route:
  source: {bootstrap: [%q]}
  target: {bootstrap: [%q]}
  topics: {include: [orders], partition_mismatch: %s}`, r.a.ListenAddrs()[0], r.b.ListenAddrs()[0], mismatch))
			run := []string{"run", "--listen", "127.0.0.1:0", "--config", file, "--state", filepath.Join(t.TempDir(), "state")}

			r.process = start(t, run...)
			r.run("wait")
			r.stop()
			r.process = start(t, run...) // the event must have been stored
			r.run("wait")

			require.Len(t, r.b.PartitionInfos("orders"), want.partitions)
			require.EqualValues(t, 2, r.count(r.b, "orders"))
			require.Equal(t, want.events, strings.Count(r.run("events -o json"), string(events.PartitionsAdded)))
		})
	}
}
