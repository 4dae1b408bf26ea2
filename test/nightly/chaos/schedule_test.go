package chaos_test

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// kind is a type of fault with its minimum and maximum duration. Both are 0 for an instantaneous fault.
type kind struct {
	name        string
	least, most time.Duration
}

// subject is a component of the system under test, such as a worker or a disk. It has at most one fault at a time.
type subject struct {
	name  string
	kinds []kind
	rest  time.Duration // average time between the end of one fault and the start of the next
}

// action is one scheduled fault.
type action struct {
	at       time.Duration // time since the start of the test
	subject  string
	kind     string
	duration time.Duration
	choice   uint64 // random value that selects the broker, partition or delay
}

func (a action) String() string {
	return fmt.Sprintf("%8.3fs %s %s for %.3fs (%d)", a.at.Seconds(), a.subject, a.kind, a.duration.Seconds(), a.choice)
}

// plan returns the fault schedule for a seed, ordered by time. Each component has its own random sequence of faults,
// independent of the other components. Within a sequence, every kind of fault occurs once before any is repeated.
func plan(seed uint64, duration time.Duration, subjects []subject) (all []action) {
	for _, s := range subjects {
		name := fnv.New64a()
		_, _ = name.Write([]byte(s.name)) // a hash does not fail
		random := rand.New(rand.NewPCG(seed, name.Sum64()))
		between := func(least, most time.Duration) time.Duration {
			return least + time.Duration(random.Int64N(int64(most-least+1)))
		}
		for at := between(0, s.rest); at < duration; {
			for _, i := range random.Perm(len(s.kinds)) {
				k := s.kinds[i]
				a := action{at: at, subject: s.name, kind: k.name, duration: between(k.least, k.most), choice: random.Uint64()}
				if at += a.duration; at > duration {
					break
				}
				all = append(all, a)
				at += between(s.rest/2, s.rest*3/2)
			}
		}
	}
	slices.SortStableFunc(all, func(a, b action) int { return cmp.Compare(a.at, b.at) })
	return all
}

func TestSeedReproducesTheSchedule(t *testing.T) {
	subjects := allSubjects(2, 3, 3)
	one := plan(7, 10*time.Minute, subjects)
	require.Equal(t, one, plan(7, 10*time.Minute, subjects))
	require.NotEqual(t, one, plan(8, 10*time.Minute, subjects))

	// Removing a component does not change the fault sequences of the other components.
	rest := slices.DeleteFunc(slices.Clone(one), func(a action) bool { return a.subject == subjects[0].name })
	require.Equal(t, rest, plan(7, 10*time.Minute, subjects[1:]))
}

func TestScheduleCoversEachFaultWithoutOverlapPerSubject(t *testing.T) {
	requireCoverage(t, 10*time.Minute, allSubjects(2, 3, 3))
	requireCoverage(t, 15*time.Minute, deploymentSubjects([3]int{1, 3, 1}))
}

func requireCoverage(t *testing.T, duration time.Duration, subjects []subject) {
	t.Helper()
	seen, until := map[string]int{}, map[string]time.Duration{}
	last := time.Duration(0)
	for _, a := range plan(1, duration, subjects) {
		require.GreaterOrEqual(t, a.at, last)
		require.GreaterOrEqual(t, a.at, until[a.subject], a)
		last, until[a.subject] = a.at, a.at+a.duration
		require.LessOrEqual(t, until[a.subject], duration, a)
		seen[a.subject+" "+a.kind]++
	}
	for _, s := range subjects {
		for _, k := range s.kinds {
			require.NotZero(t, seen[s.name+" "+k.name], "%s %s", s.name, k.name)
		}
	}
}
