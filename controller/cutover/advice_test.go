package cutover

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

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
