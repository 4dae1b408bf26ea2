package keys

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

// The first copy fetches a compacted range one minute after its start.
func TestFirstCopyMustBeFasterThanTheLowestTombstoneRetention(t *testing.T) {
	t.Parallel()
	for lowest, want := range map[time.Duration]bool{time.Second: false, 2 * time.Minute: true} {
		states := newTerm(&Deps{}, nil).partitions
		states.results = map[string]result{}
		p := route.Partition{Topic: "users"}
		risk := keyRisk{BeganMs: 1, Equal: true}
		round := func(retention time.Duration) (known bool) {
			states.policies.set(p.Topic, policy{readAt: time.Now(), tombstoneRetention: retention})
			return states.trackLocked(p, &reading{risk: risk, source: sample{end: 9, at: time.Now(), retention: retention}})
		}

		require.True(t, round(time.Hour))
		require.True(t, round(lowest))
		stored := states.unsaved
		states = newTerm(&Deps{}, nil).partitions // the next leader has not read the lowest value
		states.results = stored
		risk.CompactedMs = time.Minute.Milliseconds()
		require.Equal(t, want, round(time.Hour))
		require.Equal(t, want, round(time.Hour))
	}
}
