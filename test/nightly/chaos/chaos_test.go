package chaos_test

import (
	"context"
	"maps"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// smokeSeed is the fixed random seed of the short chaos test, so that every code change is checked against the same
// faults.
const smokeSeed = 104

// smokeRun reports whether this is the default short run, which shares the machine with other tests.
func smokeRun() bool { return !testkit.Long() && os.Getenv("CHAOS_FOR") == "" }

// feedRate returns the records per second of each topic. Tiny batches at the full rate would saturate the brokers of a
// short run.
func feedRate() int {
	if smokeRun() {
		return 60
	}
	return 200
}

// settings reads CHAOS_SEED and CHAOS_FOR. Without CHAOS_SEED, the default short run uses smokeSeed and all other runs
// use a random seed.
func settings(t *testing.T) (seed uint64, duration time.Duration) {
	t.Helper()
	seed, duration = smokeSeed, 12*time.Second
	if !smokeRun() {
		seed = rand.Uint64()
	}
	if testkit.Long() {
		duration = 10 * time.Minute
	}
	var err error
	if text := os.Getenv("CHAOS_SEED"); text != "" {
		seed, err = strconv.ParseUint(text, 10, 64)
		require.NoError(t, err, "CHAOS_SEED")
	}
	if text := os.Getenv("CHAOS_FOR"); text != "" {
		duration, err = time.ParseDuration(text)
		require.NoError(t, err, "CHAOS_FOR")
	}
	return seed, duration
}

// system is a running deployment of Causeway with its clusters and producers.
type system interface {
	// subjects returns the components that can have faults.
	subjects() []subject
	// inject injects a fault, and returns after the fault has been reverted.
	inject(ctx context.Context, a action) error
	// finish requires that the system recovers by itself, and checks the target topics.
	finish(t *testing.T)
}

// TestChaos applies the fault schedule of a seed to a system on each backend, or only on CHAOS_BACKEND. Every record must
// be mirrored once and in order, unless an event reports it as skipped.
func TestChaos(t *testing.T) {
	testkit.NotShort(t)
	seed, duration := settings(t)
	backends := map[string]func(*testing.T, time.Duration) system{"zookeeper": newEnvironment, "kafka": newDeployment}
	if selected := os.Getenv("CHAOS_BACKEND"); selected != "" {
		require.Contains(t, backends, selected, "CHAOS_BACKEND")
		maps.DeleteFunc(backends, func(name string, _ func(*testing.T, time.Duration) system) bool { return name != selected })
	}

	for name, start := range backends {
		t.Run(name, func(t *testing.T) {
			t.Logf("CHAOS_BACKEND=%s CHAOS_SEED=%d CHAOS_FOR=%v", name, seed, duration)
			s := start(t, duration)
			runFaults(t, seed, duration, s)
			s.finish(t)
		})
	}
}

func TestPreservedOffsetsUnderChaos(t *testing.T) {
	testkit.LongOnly(t)
	t.Setenv("CHAOS_OFFSETS", "1")
	seed, duration := settings(t)
	t.Logf("CHAOS_OFFSETS=1 CHAOS_SEED=%d CHAOS_FOR=%v", seed, duration)
	s := newEnvironment(t, duration)
	runFaults(t, seed, duration, s)
	s.finish(t)
}

// runFaults injects the faults of a seed, and returns when all of them have been reverted.
func runFaults(t *testing.T, seed uint64, duration time.Duration, s system) {
	t.Helper()
	subjects := s.subjects()
	if duration <= time.Minute {
		for i := range subjects {
			subjects[i].rest /= 3
		}
	}
	schedule := plan(seed, duration, subjects)
	for _, a := range schedule {
		t.Log(a)
	}
	t.Log("logs are in", t.ArtifactDir())
	err := play(t, schedule, max(duration, testkit.Timeout), s.inject)
	t.Log("all faults are over")
	require.NoError(t, err)
	require.False(t, t.Failed(), "a check has failed during the faults")
}

// play injects each fault at its scheduled time. If the same component still has an earlier fault, the new fault is
// delayed. No fault starts after the given deadline. Without the deadline, delayed broker faults would continue long
// after all other faults on a slow machine.
//
// If a process has exited unexpectedly, the harness fails the test and ends only the goroutine of that subject. The
// other subjects then stop before their next fault.
func play(t *testing.T, schedule []action, until time.Duration, inject func(context.Context, action) error) error {
	t.Helper()
	sequences := map[string][]action{}
	for _, a := range schedule {
		sequences[a.subject] = append(sequences[a.subject], a)
	}
	started := time.Now()
	all, ctx := errgroup.WithContext(t.Context())
	for _, sequence := range sequences {
		all.Go(func() error {
			for i, a := range sequence {
				testkit.Sleep(ctx, a.at-time.Since(started))
				if ctx.Err() != nil || t.Failed() {
					return nil //nolint:nilerr // another goroutine has failed first
				}
				if time.Since(started) > until {
					t.Logf("%s: out of time; skipping %d of %d actions", a.subject, len(sequence)-i, len(sequence))
					return nil
				}
				t.Logf("%s: at %.3fs %s %s", time.Now().UTC().Format("15:04:05.000"), time.Since(started).Seconds(), a.subject, a.kind)
				if err := inject(ctx, a); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return all.Wait()
}
