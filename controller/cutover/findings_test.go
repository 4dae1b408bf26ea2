package cutover

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/status"
)

func TestFindingOfTwoChecksIsListedOnce(t *testing.T) {
	t.Parallel()
	var f findings
	f.addUncovered([]status.Condition{status.GroupNotSelected.Of(status.ScopeGroup, "audit", "")}, Promote)
	for _, group := range []string{"audit", "billing"} {
		f.addSubject(rule{code: status.GroupNotSelected, effect: fails, acceptable: true}, status.ScopeGroup, group, "a client")
	}
	all := f.list(&Plan{}, refuses, fails)
	require.Len(t, all, 1)
	require.Equal(t, []string{"audit", "billing"}, all[0].Subjects)
	require.Equal(t, 2, all[0].Count)
}
