package helix

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOldOwnerWaitsUntilNewOwnerHasStarted(t *testing.T) {
	t.Parallel()
	now := time.Unix(1_700_000_000, 0)
	started := false
	r := handovers{since: map[string]map[string]time.Time{}, started: func(_, _, instance string) bool { return started && instance == "b" }}
	due := func(w snapshotBuilder) (lines []string) {
		for _, d := range r.filter(w.snapshot, "t", w.decide("t", true), now) {
			lines = append(lines, d.instance+" "+string(d.to))
		}
		return lines
	}
	w := newSnapshotBuilder("a", "b").ideal("0:b=ONLINE").has("a", "0=ONLINE")
	require.Equal(t, []string{"b ONLINE"}, due(w))
	w.has("b", "0=ONLINE")
	require.Empty(t, due(w), "the new owner has not started")
	started = true
	require.Equal(t, []string{"a OFFLINE"}, due(w))
	require.Empty(t, r.since, "a finished handover must no longer be polled")
}

// The old owner waits at most handoverTimeout, and does not wait if no instance can take the partition.
func TestOldOwnerWaitIsBounded(t *testing.T) {
	t.Parallel()
	now := time.Unix(1_700_000_000, 0)
	for _, row := range []struct {
		name    string
		builder snapshotBuilder
		waits   time.Duration
		want    []string
	}{
		{"the new owner has not started yet", newSnapshotBuilder("a", "b").ideal("0:b=ONLINE").has("a", "0=ONLINE").has("b", "0=ERROR"), handoverTimeout - 1, nil},
		{"the new owner has not started within the timeout", newSnapshotBuilder("a", "b").ideal("0:b=ONLINE").has("a", "0=ONLINE").has("b", "0=ERROR"), handoverTimeout, []string{"a"}},
		{"the new owner is not live", newSnapshotBuilder("a").ideal("0:b=ONLINE").has("a", "0=ONLINE"), 0, []string{"a"}},
		{"the partition is unassigned", newSnapshotBuilder("a").ideal("").has("a", "0=ONLINE"), 0, []string{"a"}},
		{"the partition is blacklisted", newSnapshotBuilder("a").ideal("0:a=OFFLINE").has("a", "0=ONLINE"), 0, []string{"a"}},
		{"the new owner is disabled", newSnapshotBuilder("a", "b").ideal("0:b=ONLINE").has("a", "0=ONLINE").config("b", "*"), 0, []string{"a"}},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			r := handovers{since: map[string]map[string]time.Time{}}
			r.filter(row.builder.snapshot, "t", row.builder.decide("t", true), now)
			var got []string
			for _, d := range r.filter(row.builder.snapshot, "t", row.builder.decide("t", true), now.Add(row.waits)) {
				if d.to == Offline && d.from == Online {
					got = append(got, d.instance)
				}
			}
			require.Equal(t, row.want, got)
		})
	}
}
