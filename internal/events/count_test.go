package events

import (
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

// One event type can be either a warning (a limit was raised) or an error (the target has lost records). Alert rules
// must be able to distinguish the two.
func TestWarningIsNotCountedAsError(t *testing.T) {
	t.Parallel()
	l := NewLog(route.Route{}, "w1", 10, hclog.NewNullLogger(), prometheus.NewRegistry())
	require.Len(t, Types(), testutil.CollectAndCount(l.errors), "every series starts at 0")
	l.Emit(Event{Type: TargetChanged, Severity: Warning})
	l.Emit(Event{Type: TargetChanged, Severity: Error})
	require.InDelta(t, 2, testutil.ToFloat64(l.total.WithLabelValues(string(TargetChanged))), 0)
	require.InDelta(t, 1, testutil.ToFloat64(l.errors.WithLabelValues(string(TargetChanged))), 0)
}
