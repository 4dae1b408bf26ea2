package chaos_test

import (
	"context"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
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
// use a random seed. It skips the test if CHAOS_BACKEND selects another backend.
func settings(t *testing.T, backend string) (seed uint64, duration time.Duration) {
	t.Helper()
	if selected := os.Getenv("CHAOS_BACKEND"); selected != "" && selected != backend {
		require.Contains(t, []string{"zookeeper", "kafka"}, selected, "CHAOS_BACKEND")
		t.Skip("CHAOS_BACKEND is", selected)
	}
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

// TestChaos applies the fault schedule of a seed to a cluster. Every record must be mirrored once and in order, unless
// an event reports it as skipped.
func TestChaos(t *testing.T) {
	testkit.Integration(t)
	seed, duration := settings(t, "zookeeper")
	t.Logf("CHAOS_SEED=%d CHAOS_FOR=%v", seed, duration)
	versions := []string{kafkatest.Kafka4}
	if duration > time.Minute {
		versions = []string{kafkatest.Kafka3, kafkatest.Kafka4}
	}
	s := newEnvironment(t, versions...)
	subjects := allSubjects(len(versions), len(s.workers), len(s.disks))
	runFaults(t, seed, duration, subjects, s.inject)
	s.heal(t)
	s.verify(t)
	if preservesOffsets() {
		s.verifyOffsets(t)
	}
	for _, a := range s.actors() {
		require.NoError(t, a.alive())
		require.NoError(t, a.Stop())
		require.Equal(t, 0, a.ExitCode(), a.id)
	}
}

// runFaults injects the faults of a seed, and returns when all of them have been reverted.
func runFaults(t *testing.T, seed uint64, duration time.Duration, subjects []subject, inject func(context.Context, action) error) {
	t.Helper()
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
	err := play(t, schedule, max(duration, recoveryTimeout), inject)
	t.Log("all faults are over")
	require.NoError(t, err)
}

// play injects each fault at its scheduled time. If the same component still has an earlier fault, the new fault is
// delayed. No fault starts after the given deadline. Without the deadline, delayed broker faults would continue long
// after all other faults on a slow machine.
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
				await(ctx, a.at-time.Since(started))
				if err := ctx.Err(); err != nil {
					return err // another goroutine failed first, and Wait returns its error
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

// heal waits until the cluster has recovered, stops the background producers and waits until all records are mirrored.
func (s *environment) heal(t *testing.T) {
	t.Helper()
	for _, c := range s.clusters {
		require.NoError(t, inSync(t.Context(), c))
	}
	started := time.Now()
	require.NoError(t, s.caughtUp(t.Context()))
	t.Logf("caught up %v after the last fault", time.Since(started))
	await(t.Context(), time.Second) // let the producers write new records to every partition
	for _, f := range s.feeds {
		require.NoError(t, f.end())
	}
	require.NoError(t, s.caughtUp(t.Context()))
	for _, a := range s.actors() {
		require.NoError(t, a.alive())
		a.sample()
	}
}
