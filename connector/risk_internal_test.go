package connector

import (
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

func TestPartitionAtRiskIsNotShownAsMirroring(t *testing.T) {
	t.Parallel()
	var r risks
	first, second := route.Partition{Topic: "orders"}, route.Partition{Topic: "orders", Partition: 1}
	shown := func(p route.Partition, state string) [3]string {
		s := PartitionStatus{Source: p, State: state, Reason: "own"}
		r.apply(&s)
		return [3]string{s.State, s.Reason, s.Risk}
	}
	r.setTopic("a", "orders", "short retention")
	r.setPartition("b", second, "transaction")
	require.Equal(t, [3]string{"degraded", "short retention", "short retention"}, shown(first, "mirroring"))
	require.Equal(t, [3]string{"halted", "own", "short retention; transaction"}, shown(second, "halted"))
	require.Equal(t, [3]string{"mirroring", "own", ""}, shown(route.Partition{Topic: "bills"}, "mirroring"))

	r.setTopic("a", "orders", "")
	r.setPartition("b", second, "")
	require.Equal(t, [3]string{"mirroring", "own", ""}, shown(second, "mirroring"))
	require.Empty(t, r.reasons)
}

func TestRiskOfATopicDoesNotHideASuspectedTargetLoss(t *testing.T) {
	t.Parallel()
	var r risks
	r.setTopic("a", "orders", "short retention")
	s := PartitionStatus{Source: route.Partition{Topic: "orders"}, Risk: "lost records"}
	r.apply(&s)
	require.Equal(t, "lost records; short retention", s.Risk)
}

func TestRisksAppearInStatusAndMetrics(t *testing.T) {
	t.Parallel()
	c, _ := withLanes(t, 2)
	c.risks.setTopic("a", "t1", "short retention")
	c.risks.setTopic("a", "on-another-worker", "short retention")
	parts := c.Status().Partitions
	require.Empty(t, parts[0].Risk)
	require.Equal(t, "short retention", parts[1].Risk)
	require.NoError(t, testutil.GatherAndCompare(c.deps.Registerer.(prometheus.Gatherer), strings.NewReader(`
# HELP causeway_partitions_at_risk Partitions whose data is not safe on the target, by the kind of risk.
# TYPE causeway_partitions_at_risk gauge
causeway_partitions_at_risk{kind="a",route="@src@dst@1",topic="t1"} 1
`), "causeway_partitions_at_risk"))
}
