package keys

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// The first copy fetches a compacted range one minute after its start.
func TestFirstCopyMustBeFasterThanTheLowestTombstoneRetention(t *testing.T) {
	t.Parallel()
	for lowest, want := range map[time.Duration]bool{time.Second: false, 2 * time.Minute: true} {
		states := newTerm(&Deps{}, nil).partitions
		states.results = map[string]result{}
		p := route.Partition{Topic: "users"}
		risk := keyRisk{Continuity: route.Continuity{BeganMs: 1, Equal: true}}
		round := func(retention time.Duration) (known bool) {
			states.policies.set(p.Topic, policy{readAt: time.Now(), tombstoneRetention: retention})
			return states.trackLocked(p, &reading{risk: risk, source: sample{end: 9, at: time.Now(), retention: retention}})
		}

		require.True(t, round(time.Hour))
		require.True(t, round(lowest))
		risk.CompactedMs = time.Minute.Milliseconds()
		require.Equal(t, want, round(time.Hour))
		require.Equal(t, want, round(time.Hour))
	}
}

func TestAnyCopyFromACompactedTopicInAnOldFormatIsARisk(t *testing.T) {
	t.Parallel()
	checkpoint := offsets.Checkpoint{Continuity: route.Continuity{BeganMs: 1, Equal: true}, AckedAt: time.Now()}
	riskWith := func(cleanup, format string) keyRisk {
		configs := map[string]string{"cleanup.policy": cleanup, "message.format.version": format}
		return riskOf(&checkpoint, nil, policy{configs: configs})
	}
	require.False(t, riskWith("compact", "0.10.2-IV0").none())
	require.True(t, riskWith("delete", "0.10.2-IV0").none())
	require.True(t, riskWith("compact", "3.0-IV1").none())
	require.True(t, riskWith("compact", "").none())
}
