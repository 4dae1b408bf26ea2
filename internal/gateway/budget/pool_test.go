package budget

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func newPool() *Pool { return NewPool(Config{Capacity: 8000, Allowance: 10, Timeout: time.Minute}) }

// stall starts a connection that keeps its bytes until it is evicted. The result ends with the eviction.
func stall(t *testing.T, pool *Pool, n int) context.Context {
	t.Helper()
	ctx, evict := context.WithCancel(t.Context())
	account := pool.Open(evict)
	go func() {
		defer account.ReleaseAll()
		if account.Reserve(ctx, n) == nil {
			<-ctx.Done()
		}
	}()
	synctest.Wait()
	return ctx
}

func TestStalledAccountsDelayOthersOnlyBriefly(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		hostile, size int
		within        time.Duration
	}{
		"within the allowance": {hostile: 110, size: 10},
		"small after large":    {hostile: 2010, size: 900},
		"small after small":    {hostile: 510, size: 600, within: 3 * StallTimeout},
		"large after small":    {hostile: 510, size: 7000, within: 3 * StallTimeout},
		"large after large":    {hostile: 6000, size: 7000, within: 5 * StallTimeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			pool := newPool()
			for range 200 {
				stall(t, pool, c.hostile)
			}
			began := time.Now()
			require.NoError(t, pool.Open(func() {}).Reserve(t.Context(), c.size), name)
			require.LessOrEqual(t, time.Since(began), c.within, name)
			require.LessOrEqual(t, pool.Used(), 8000, name)
		})
	}
}

func TestReservationIsNotLostInAContinuingFlood(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		pool := newPool()
		flood := func() {
			for range 50 {
				stall(t, pool, 3000)
				stall(t, pool, 7000)
			}
		}
		flood()
		granted := make(chan error)
		go func() { granted <- pool.Open(func() {}).Reserve(t.Context(), 5000) }()
		synctest.Wait()
		flood()
		began := time.Now()
		require.NoError(t, <-granted)
		require.LessOrEqual(t, time.Since(began), 5*StallTimeout)
	})
}

func TestOnlyLargeStalledAccountsAreEvicted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		pool := newPool()
		small := stall(t, pool, 50)
		var busy *Account
		busy = pool.Open(func() { busy.ReleaseAll() })
		require.NoError(t, busy.Reserve(t.Context(), 6000))
		busy.Protect()

		other := pool.Open(func() {})
		require.False(t, other.TryReserve(100))
		require.ErrorIs(t, other.Reserve(t.Context(), 7011), ErrTooLarge)
		require.ErrorIs(t, other.Reserve(t.Context(), 3000), ErrTimeout)
		busy.Progress()
		require.NoError(t, other.Reserve(t.Context(), 3000))
		require.NoError(t, small.Err())
		other.ReleaseAll()
		require.Equal(t, 40, pool.Used())
	})
}
