package controller

import (
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/coordination"
)

// workersOf returns usable workers, except that a name with the prefix "-" is a dead worker.
func workersOf(ids ...string) map[string]coordination.Worker {
	all := map[string]coordination.Worker{}
	for _, id := range ids {
		if id[0] == '-' {
			all[id[1:]] = coordination.Worker{ID: id[1:]}
		} else {
			all[id] = coordination.Worker{ID: id, Live: true}
		}
	}
	return all
}

func twoOf(string) int { return 2 }

func noDelay(string) bool { return false }

// hot returns a topic with one partition, its owner and an optional standby.
func hot(owner, standby string) coordination.Topic {
	t := coordination.Topic{Name: "hot", Partitions: 1, Assigned: coordination.Assignment{0: {owner: coordination.Online}}}
	if standby != "" {
		t.Assigned[0][standby] = coordination.Online
		t.First = map[int32]string{0: owner}
	}
	return t
}

func TestHotStandbyIsAssigned(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		name           string
		workers        map[string]coordination.Worker
		before, now    coordination.Topic
		owner, standby string
	}{
		{"a new topic", workersOf("a", "b", "c"), coordination.Topic{}, hot("b", ""), "b", "a"},
		{"it stays where it is", workersOf("a", "b", "c"), hot("c", "b"), hot("c", "b"), "c", "b"},
		{"the owner moves, the standby stays", workersOf("a", "b", "c"), hot("a", "c"), hot("b", ""), "b", "c"},
		{"the owner moves to the standby", workersOf("a", "b", "c"), hot("a", "c"), hot("c", ""), "c", "a"},
		{"the standby is gone", workersOf("a", "b", "-c"), hot("a", "c"), hot("a", "c"), "a", "b"},
		{"no other worker is available", workersOf("a", "-c"), hot("a", "c"), hot("a", "c"), "a", ""},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			s := &coordination.State{Topics: map[string]coordination.Topic{"hot": row.before}, Workers: row.workers}
			got := withStandbys(s, row.now, true, partitionCounts(s))
			require.Equal(t, row.owner, got.Owner(0))
			want := map[string]string{row.owner: coordination.Online}
			if row.standby != "" {
				want[row.standby] = coordination.Online
			}
			require.Equal(t, want, got.Assigned[0])
		})
	}
	off := hot("a", "")
	off.Assigned[0]["a"] = coordination.Offline
	s := &coordination.State{Topics: map[string]coordination.Topic{}, Workers: workersOf("a", "b")}
	require.Len(t, withStandbys(s, off, true, partitionCounts(s)).Assigned[0], 1, "a blacklisted partition must not have a standby")
	require.Len(t, withStandbys(s, hot("a", "b"), false, partitionCounts(s)).Assigned[0], 1, "standbys must be removed when they are disabled")
}

func TestHotStandbyReplacesADeadOwner(t *testing.T) {
	t.Parallel()
	s := &coordination.State{Topics: map[string]coordination.Topic{"hot": hot("a", "c")}, Workers: workersOf("-a", "b", "c")}
	next, changed := promoteStandbys(s, twoOf, noDelay)
	require.Equal(t, "c", next.Topics["hot"].Owner(0))
	require.Equal(t, []string{"hot"}, slices.Collect(maps.Keys(changed)))
	require.Equal(t, "a", s.Topics["hot"].Owner(0), "the input state must not be modified")
	next, _ = promoteStandbys(s, twoOf, func(string) bool { return true })
	require.Equal(t, "a", next.Topics["hot"].Owner(0), "an owner must not be replaced during its delay")

	s.Workers = workersOf("a", "b", "c")
	_, changed = promoteStandbys(s, twoOf, noDelay)
	require.Empty(t, changed, "a complete assignment must not be rewritten")
	s.Topics["hot"] = hot("a", "")
	_, changed = promoteStandbys(s, twoOf, noDelay)
	require.Len(t, changed, 1, "a missing standby must be added")
	s.Workers = workersOf("a")
	_, changed = promoteStandbys(s, twoOf, noDelay)
	require.Empty(t, changed, "the topic must not be rewritten if no standby is available")
}

// This test covers two cases. In the first, a topic had standbys under an earlier configuration. In the second, another
// tool has assigned two workers to a topic.
func TestHotStandbyIsRemovedWhenDisabled(t *testing.T) {
	t.Parallel()
	others := hot("a", "b")
	others.Name, others.First = "others", nil
	s := &coordination.State{Topics: map[string]coordination.Topic{"hot": hot("b", "a"), "others": others}, Workers: workersOf("a", "b")}
	oneOf := func(string) int { return 1 }
	next, changed := promoteStandbys(s, oneOf, noDelay)
	require.Equal(t, []string{"hot"}, slices.Collect(maps.Keys(changed)))
	done := withStandbys(next, changed["hot"], false, partitionCounts(next))
	require.Equal(t, coordination.Assignment{0: {"b": coordination.Online}}, done.Assigned)
	s.Topics["hot"] = done
	_, changed = promoteStandbys(s, oneOf, noDelay)
	require.Empty(t, changed, "the topic must not be rewritten repeatedly")
}
