package recovery

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/test/kit/storetest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Regression test: after the state of a promoted topic was lost, the stranded tail followed the applications' records.
func TestStartAtTargetHaltsAfterAPromotion(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct{ marker, application, twoWay, halts bool }{
		"only mirrored records": {},
		"application":           {application: true, halts: true},
		"fence marker":          {marker: true, halts: true},
		"two-way route":         {application: true, twoWay: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, p := newFixture(t), route.Partition{Topic: "t"}
			id, _, err := f.produce(3).ProducerID(t.Context())
			require.NoError(t, err)
			if row.marker {
				require.Empty(t, f.deps.Target.WriteMarkers(t.Context(), 0, []wire.Marker{{Partition: p, ProducerID: id, ProducerEpoch: wire.FenceEpoch}}))
			}
			if row.application {
				require.NoError(t, f.produce(0).ProduceSync(t.Context(), kgo.StringRecord("new")).FirstErr())
			}
			empty, err := storetest.OpenDir(t.TempDir())
			require.NoError(t, err)
			t.Cleanup(func() { f.Wait(); require.NoError(t, empty.Close()) })
			f.cfg.StartAtTarget, f.cfg.DropLoops = true, row.twoWay
			f.deps.Store, f.deps.LineageProducers = empty, func(string) ([]int64, bool) { return []int64{id}, true }

			parts := []*Partition{{Source: p}}
			var result Result
			testkit.AwaitTrue(t, func() bool {
				result, err = f.Resolve(t.Context(), f.pair, parts)
				return len(result.Failures) == 0 || !errors.Is(result.Failures[0].Err, errSearching)
			})
			require.NoError(t, err)
			if row.halts {
				require.Empty(t, result.Checkpoints)
				require.True(t, status.IsHalt(result.Failures[0].Err))
			} else {
				require.EqualValues(t, 3, result.Checkpoints[p].SourceOffset)
			}
		})
	}
}

func TestPaddingDoesNotEraseAnUnknownOffsetMap(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.cfg.PreserveOffsets, f.pair.Configs = true, map[string]string{"cleanup.policy": "compact"}
	d := f.decision(f.at, mirror.EpochBump{})
	d.sourceEnds = map[route.Partition]route.Offset{d.source: 1_000_000}
	d.hasHoles, d.sourceReplaced = true, true // the new epoch inherits no map, as after a lost checkpoint
	require.NoError(t, d.bumpEpoch(t.Context()))
	require.Zero(t, f.load().Padding)
	require.True(t, f.load().Map.HasRecords())
}

func TestLostCheckpointDoesNotStartAsNewWhileTheLineageRecordIsUnread(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.produce(3)
	empty, err := storetest.OpenDir(t.TempDir())
	require.NoError(t, err)
	t.Cleanup(func() { f.Wait(); require.NoError(t, empty.Close()) })
	f.cfg.StartAt = wire.AtEnd
	f.deps.Store = empty
	f.deps.LineageProducers = func(string) ([]int64, bool) { return nil, false }

	result, err := f.Resolve(t.Context(), f.pair, []*Partition{{Source: route.Partition{Topic: "t"}}})
	require.NoError(t, err)
	require.Empty(t, result.Checkpoints)
	require.ErrorIs(t, result.Failures[0].Err, errLineageUnread)
}
