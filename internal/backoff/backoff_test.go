package backoff

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestMain(m *testing.M) { testkit.Main(m) }

func TestCeilingDoublesUpToTheLimit(t *testing.T) {
	t.Parallel()
	b := New(100*time.Millisecond, time.Second)
	var got []time.Duration
	for range 7 {
		got = append(got, b.Ceiling())
		b.Next()
	}
	const ms = time.Millisecond
	require.Equal(t, []time.Duration{100 * ms, 200 * ms, 400 * ms, 800 * ms, 1000 * ms, 1000 * ms, 1000 * ms}, got)
	require.Equal(t, 7, b.Failures())
	b.Reset()
	require.Zero(t, b.Failures())
	require.Equal(t, 100*ms, b.Ceiling())
}

func TestEveryWaitIsWithinItsBounds(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		base := time.Duration(rapid.Int64Range(1, int64(time.Hour)).Draw(t, "base"))
		limit := time.Duration(rapid.Int64Range(int64(base), 1<<63-1).Draw(t, "limit"))
		b := New(base, limit)
		before := time.Duration(0)
		for range 80 {
			ceiling := b.Ceiling()
			require.GreaterOrEqual(t, ceiling, before, "the ceiling must not decrease or overflow")
			require.LessOrEqual(t, ceiling, limit)
			before = ceiling
			next := b.Next()
			require.Positive(t, next)
			require.LessOrEqual(t, next, ceiling)
		}
	})
}

// Delays must cover the whole range. Otherwise callers that failed together would retry together.
func TestJitterIsFull(t *testing.T) {
	t.Parallel()
	var quarters [4]int
	b := New(time.Second, time.Second)
	const n = 4000
	for range n {
		quarters[min(int(b.Next()*4/time.Second), 3)]++
	}
	for _, q := range quarters {
		require.InDelta(t, n/4, q, n/20)
	}
}

func TestWaitSleepsWithinCeiling(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := New(time.Second, time.Minute)
		for range 10 {
			began, ceiling := time.Now(), b.Ceiling()
			require.NoError(t, b.Wait(t.Context()))
			require.Positive(t, time.Since(began))
			require.LessOrEqual(t, time.Since(began), ceiling)
		}
	})
}

func TestWaitEndsWithItsContext(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := New(100_000*time.Hour, 100_000*time.Hour)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		began := time.Now()
		require.ErrorIs(t, b.Wait(ctx), context.DeadlineExceeded)
		require.Equal(t, time.Millisecond, time.Since(began))
		require.Equal(t, 1, b.Failures())
		require.ErrorIs(t, b.Wait(ctx), context.DeadlineExceeded, "returns immediately")
		require.Equal(t, time.Millisecond, time.Since(began))
		require.Equal(t, 1, b.Failures(), "a Wait with a canceled context does not count as a failure")
	})
}

func TestNewPanicsOnInvalidBounds(t *testing.T) {
	t.Parallel()
	for _, row := range [][2]time.Duration{{0, time.Second}, {-1, time.Second}, {time.Second, time.Millisecond}} {
		require.Panics(t, func() { New(row[0], row[1]) })
	}
}

func TestEveryRunsAtOnceAndAtEachInterval(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2500*time.Millisecond)
		defer cancel()
		began := time.Now()
		var calls []time.Duration
		Every(ctx, time.Second, func() { calls = append(calls, time.Since(began)) })
		require.Equal(t, []time.Duration{0, time.Second, 2 * time.Second}, calls)
	})
}
