package connector

import (
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

func TestPartitionAtRiskIsNotShownAsMirroring(t *testing.T) {
	t.Parallel()
	shown := func(state string, risks ...risk) [3]string {
		s := PartitionStatus{State: state, Reason: "own"}
		addRisks(&s, risks)
		return [3]string{s.State, s.Reason, s.Risk}
	}
	retention, transaction := risk{reason: "short retention"}, risk{reason: "transaction"}
	require.Equal(t, [3]string{"degraded", "short retention", "short retention"}, shown("mirroring", retention))
	require.Equal(t, [3]string{"halted", "own", "short retention; transaction"}, shown("halted", retention, transaction))
	require.Equal(t, [3]string{"mirroring", "own", ""}, shown("mirroring"))
}

func TestRiskOfATopicDoesNotHideASuspectedTargetLoss(t *testing.T) {
	t.Parallel()
	s := PartitionStatus{Risk: "lost records"}
	addRisks(&s, []risk{{reason: "short retention"}})
	require.Equal(t, "lost records; short retention", s.Risk)
}

func TestRisksAppearInStatusAndMetrics(t *testing.T) {
	t.Parallel()
	c, _ := withLanes(t, 2)
	hanging := map[route.Partition]route.LogOffsets{{Topic: "t1"}: {End: 1}, {Topic: "on-another-worker"}: {End: 1}}
	c.transactions.update(hanging, time.Now().Add(-time.Hour))
	c.transactions.update(hanging, time.Now())
	parts := c.Status().Partitions
	require.Empty(t, parts[0].Risk)
	require.NotEmpty(t, parts[1].Risk)
	require.NoError(t, testutil.GatherAndCompare(c.deps.Registerer.(prometheus.Gatherer), strings.NewReader(`
# HELP causeway_partitions_at_risk Partitions whose data is not safe on the target, by the kind of risk.
# TYPE causeway_partitions_at_risk gauge
causeway_partitions_at_risk{kind="open_transaction",route="default",topic="t1"} 1
`), "causeway_partitions_at_risk"))

	c.transactions.update(nil, time.Now())
	require.Empty(t, c.Status().Partitions[1].Risk)
}
