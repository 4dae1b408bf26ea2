package slab

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

const limitBytes = 1 << 20

func join(n int) []*Budget {
	limit := NewLimit(func(int) int64 { return limitBytes })
	budgets := make([]*Budget, n)
	for i := range budgets {
		budgets[i] = limit.Join()
	}
	return budgets
}

// fill reserves until the budget is full, like a route whose target acknowledges nothing.
func fill(b *Budget) int64 {
	for b.TryReserve(64) {
	}
	return b.Used()
}

func TestBudgetThatIsAloneHasTheWholeLimit(t *testing.T) {
	t.Parallel()
	b := join(2)
	b[1].Force(1000)
	b[1].Leave()
	b[1].Return(1000)
	require.EqualValues(t, limitBytes, fill(b[0]))
}

func TestOneBusyBudgetGetsMostOfTheLimitAndLeavesHeadroom(t *testing.T) {
	t.Parallel()
	b := join(50)
	require.Greater(t, fill(b[0]), int64(limitBytes*2/3))
	require.Greater(t, b[1].Max(), 10*b[1].Guaranteed())
}

func TestFullBudgetsLeaveTheGuaranteedMinimum(t *testing.T) {
	t.Parallel()
	b := join(50)
	for _, dead := range b[1:] {
		fill(dead)
	}
	require.True(t, b[0].TryReserve(limitBytes/guaranteedDivisor/50))
}

func TestBusyBudgetsConvergeToEqualSizes(t *testing.T) {
	t.Parallel()
	b := join(2)
	fill(b[0])
	for range 200 { // both targets acknowledge a little, and both routes fetch as much as they may
		for _, one := range b {
			one.Return(min(one.Used(), limitBytes/100))
			fill(one)
		}
	}
	require.InEpsilon(t, b[0].Used(), b[1].Used(), 0.05)
}

func TestTryReserveNeverExceedsTheLimit(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		budgets := join(1)
		limit := budgets[0].Limit()
		pick := func(t *rapid.T) int { return rapid.IntRange(0, len(budgets)-1).Draw(t, "budget") }
		t.Repeat(map[string]func(*rapid.T){
			"join":    func(*rapid.T) { budgets = append(budgets, limit.Join()) },
			"replace": func(t *rapid.T) { i := pick(t); budgets[i].Leave(); budgets[i] = limit.Join() },
			"fill":    func(t *rapid.T) { b := budgets[pick(t)]; b.TryReserve(max(b.Max()-b.Used(), 0)) },
			"return":  func(t *rapid.T) { b := budgets[pick(t)]; b.Return(rapid.Int64Range(0, b.Used()).Draw(t, "bytes")) },
			"": func(t *rapid.T) {
				var used, borrowed int64
				for _, b := range budgets {
					used, borrowed = used+b.Used(), borrowed+max(b.Used()-b.Guaranteed(), 0)
				}
				require.LessOrEqual(t, used, int64(limitBytes))
				require.Equal(t, borrowed, limit.borrowed)
			},
		})
	})
}

func TestReservationWaitsOnlyForItsOwnBudget(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := join(3)
		fill(b[0])
		fill(b[1])
		blocked, stop := context.WithCancel(t.Context())
		defer stop()
		go func() { _ = b[0].Reserve(blocked, limitBytes) }()
		granted := make(chan error, 1)
		go func() { granted <- b[1].Reserve(t.Context(), limitBytes/4) }()
		synctest.Wait()
		require.Empty(t, granted)
		require.NoError(t, b[2].Reserve(t.Context(), b[2].Guaranteed()))
		b[0].Return(b[0].Used() - 1)
		require.NoError(t, <-granted, "bytes that one budget returns wake the others")
	})
}

func TestNewBudgetGetsItsMinimumWhileAnotherHoldsEverything(t *testing.T) {
	t.Parallel()
	first := join(1)[0]
	fill(first)
	second := first.Limit().Join()
	for range reservationDivisor {
		n, err := second.ReserveUpTo(t.Context(), limitBytes, 0)
		require.NoError(t, err)
		require.Equal(t, second.Guaranteed()/reservationDivisor, n)
	}
}

func TestLargeBatchesExceedTheBudgetOnlyOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := NewBudget(100)
		b.Force(10) // a pending fetch of idle partitions
		ctx, stop := context.WithCancel(t.Context())
		for range 4 {
			go func() { _, _ = b.ReserveUpTo(ctx, 1000, 300) }()
		}
		synctest.Wait()
		require.EqualValues(t, 310, b.Used())
		stop()
	})
}

func TestPoolsShareIdleBuffersButNotBudgets(t *testing.T) {
	t.Parallel()
	b := join(2)
	first := NewPool(b[0], limitBytes)
	s := first.Get(5000, 0)
	s.Release()
	reused := first.For(b[1]).Get(5000, 0)
	require.Same(t, s, reused)
	require.Equal(t, []int64{0, 5000}, []int64{b[0].Used(), b[1].Used()})
	reused.Release()
	require.Zero(t, b[1].Used())
}
