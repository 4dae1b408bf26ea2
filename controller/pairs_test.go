package controller

import (
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/coordination"
)

// crewOf are workers that can take partitions, but for those named with a "-" before.
func crewOf(ids ...string) map[string]coordination.Worker {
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

func nobodyIsWaitedFor(string) bool { return false }

// hot is a topic whose single partition has an owner and a standby; empty: none.
func hot(owner, standby string) coordination.Topic {
	t := coordination.Topic{Name: "hot", Partitions: 1, Assigned: coordination.Assignment{0: {owner: coordination.Online}}}
	if standby != "" {
		t.Assigned[0][standby] = coordination.Online
		t.First = map[int32]string{0: owner}
	}
	return t
}

// TestHotStandbyIsGiven has topics written as they are decided, with owners alone.
func TestHotStandbyIsGiven(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		name           string
		workers        map[string]coordination.Worker
		before, now    coordination.Topic
		owner, standby string
	}{
		{"a new topic", crewOf("a", "b", "c"), coordination.Topic{}, hot("b", ""), "b", "a"},
		{"it stays where it is", crewOf("a", "b", "c"), hot("c", "b"), hot("c", "b"), "c", "b"},
		{"the owner moves, the standby stays", crewOf("a", "b", "c"), hot("a", "c"), hot("b", ""), "b", "c"},
		{"the owner moves to the standby", crewOf("a", "b", "c"), hot("a", "c"), hot("c", ""), "c", "a"},
		{"the standby is gone", crewOf("a", "b", "-c"), hot("a", "c"), hot("a", "c"), "a", "b"},
		{"nobody else is there", crewOf("a", "-c"), hot("a", "c"), hot("a", "c"), "a", ""},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			s := &coordination.State{Topics: map[string]coordination.Topic{"hot": row.before}, Workers: row.workers}
			got := paired(s, row.now, true, held(s))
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
	s := &coordination.State{Topics: map[string]coordination.Topic{}, Workers: crewOf("a", "b")}
	require.Len(t, paired(s, off, true, held(s)).Assigned[0], 1, "a partition that is taken off has a standby")
	require.Len(t, paired(s, hot("a", "b"), false, held(s)).Assigned[0], 1, "a topic that shall have none keeps its standbys")
}

// TestHotStandbyTakesThePlaceOfAnOwnerThatIsGone decides who owns a pair of which one is gone.
func TestHotStandbyTakesThePlaceOfAnOwnerThatIsGone(t *testing.T) {
	t.Parallel()
	s := &coordination.State{Topics: map[string]coordination.Topic{"hot": hot("a", "c")}, Workers: crewOf("-a", "b", "c")}
	next, changed := promoted(s, twoOf, nobodyIsWaitedFor)
	require.Equal(t, "c", next.Topics["hot"].Owner(0))
	require.Equal(t, []string{"hot"}, slices.Collect(maps.Keys(changed)))
	require.Equal(t, "a", s.Topics["hot"].Owner(0), "a state was changed")
	next, _ = promoted(s, twoOf, func(string) bool { return true })
	require.Equal(t, "a", next.Topics["hot"].Owner(0), "an owner that is waited for was replaced")

	s.Workers = crewOf("a", "b", "c")
	_, changed = promoted(s, twoOf, nobodyIsWaitedFor)
	require.Empty(t, changed, "what is well is written again")
	s.Topics["hot"] = hot("a", "")
	_, changed = promoted(s, twoOf, nobodyIsWaitedFor)
	require.Len(t, changed, 1, "a standby lacks, and nobody gives one")
	s.Workers = crewOf("a")
	_, changed = promoted(s, twoOf, nobodyIsWaitedFor)
	require.Empty(t, changed, "there is nobody, and it is written again and again")
}

// TestHotStandbyEndsWithItsSetting has a topic that had standbys under an earlier configuration, and one to which somebody else has given two workers.
func TestHotStandbyEndsWithItsSetting(t *testing.T) {
	t.Parallel()
	others := hot("a", "b")
	others.Name, others.First = "others", nil
	s := &coordination.State{Topics: map[string]coordination.Topic{"hot": hot("b", "a"), "others": others}, Workers: crewOf("a", "b")}
	oneOf := func(string) int { return 1 }
	next, changed := promoted(s, oneOf, nobodyIsWaitedFor)
	require.Equal(t, []string{"hot"}, slices.Collect(maps.Keys(changed)))
	done := paired(next, changed["hot"], false, held(next))
	require.Equal(t, coordination.Assignment{0: {"b": coordination.Online}}, done.Assigned)
	s.Topics["hot"] = done
	_, changed = promoted(s, oneOf, nobodyIsWaitedFor)
	require.Empty(t, changed, "it is written again and again")
}
