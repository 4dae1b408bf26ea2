package connector

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

func TestStalledTransactionIsAConditionOfItsPartition(t *testing.T) {
	t.Parallel()
	c, _ := withLanes(t, 2)
	hanging := map[route.Partition]route.LogOffsets{{Topic: "t1"}: {End: 1}, {Topic: "on-another-worker"}: {End: 1}}
	c.transactions.update(hanging, time.Now().Add(-time.Hour))
	c.transactions.update(hanging, time.Now())
	require.False(t, status.Has(c.Shown()[0].Conditions, status.TransactionStalled))
	require.True(t, status.Has(c.Shown()[1].Conditions, status.TransactionStalled))
	require.Equal(t, status.StateDegraded, c.Shown()[1].State)

	c.transactions.update(nil, time.Now())
	require.False(t, status.Has(c.Shown()[1].Conditions, status.TransactionStalled))
}
