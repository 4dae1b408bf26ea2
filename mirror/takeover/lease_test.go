package takeover

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLeaseLimitsUncommittedBytes(t *testing.T) {
	t.Parallel()
	var l Lease
	now := time.Unix(1_700_000_000, 0)
	l.BeginCommit(now)
	l.Accepted()
	require.False(t, l.Acknowledged(now, 1))
	l.BeginCommit(now)
	require.True(t, l.Acknowledged(now, MaxUncommittedBytes))
	l.Accepted()
	require.False(t, l.MaySend(now), "the commit began before the large batch was acknowledged")
	l.BeginCommit(now)
	l.Accepted()
	require.True(t, l.MaySend(now))
	l.Rejected()
	require.False(t, l.MaySend(now))
}

func TestLeaseCountsFromTheBeginningOfTheCommit(t *testing.T) {
	t.Parallel()
	var l Lease
	now := time.Unix(1_700_000_000, 0)
	require.False(t, l.MaySend(now))
	l.BeginCommit(now)
	l.Accepted()
	require.True(t, l.MaySend(now.Add(LeaseTerm-1)))
	require.False(t, l.MaySend(now.Add(LeaseTerm)))
}
