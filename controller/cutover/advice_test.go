package cutover

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/cmdline"
	"github.com/causeway-mirror/causeway/internal/status"
)

func TestFailoverSaysThatItCanSplitATransaction(t *testing.T) {
	t.Parallel()
	for stranded := range 2 {
		p := newPair(t, newCluster(t, 5+stranded, 1), newCluster(t, 3, 1))
		report := p.run(Options{Kind: Failover, Accept: status.Accepted{status.RiskSourceReachable}})
		require.Equal(t, stranded > 0, strings.Contains(report.Next, "transaction"), report.Next)
	}
}

func TestUndoOfALargeWaveSaysThatItsCommandIsIncomplete(t *testing.T) {
	t.Parallel()
	data := &planData{Accept: status.Accepted{status.RiskSourceReachable}, Skipped: []string{"earlier"}}
	data.Topics = map[string]observe.Topic{}
	data.Partitions = []Partition{{}}
	for i := range 250 {
		data.Topics[fmt.Sprintf("t%03d", i)] = observe.Topic{}
	}

	advice := undoOfDrill(data, cmdline.Scope{})
	require.Contains(t, advice, "undo --topics t000,")
	require.Contains(t, advice, "250")
}

func TestClientsStartEarlyOnlyAfterTheReleaseOfAPromoteWithoutWarnings(t *testing.T) {
	t.Parallel()
	const registry = "Use the other schema registry."
	for name, c := range map[string]struct {
		change func(*storedPlan)
		starts bool
	}{
		"released":         {func(*storedPlan) {}, true},
		"accepted warning": {func(p *storedPlan) { p.Warnings = []finding.Finding{{Accepted: true}} }, true},
		"warning":          {func(p *storedPlan) { p.Warnings = []finding.Finding{{}} }, false},
		"not released":     {func(p *storedPlan) { p.Steps[0].State = planstate.Running }, false},
		"timed out":        {func(p *storedPlan) { p.State = planstate.TimedOut }, false},
		"client switch":    {func(p *storedPlan) { p.Data.Gateways = []string{"gateway"} }, false},
	} {
		stored := &storedPlan{
			State: planstate.Running,
			Steps: []planstate.Step{{Name: releaseStepName, State: planstate.Done}},
			Data:  planData{Kind: Promote, CompanionAdvice: registry},
		}
		c.change(stored)

		advice := describe(stored).StartClients
		require.Equal(t, c.starts, advice != "", name)
		require.Equal(t, c.starts, strings.HasSuffix(advice, registry), name)
	}
}
