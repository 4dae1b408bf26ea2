package cutover

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/groupsync"
)

func TestLostListOfGroupsDoesNotCountAsEmpty(t *testing.T) {
	t.Parallel()
	synced := &groupsync.Status{Round: time.Now(), Groups: []groupsync.Group{{Group: "billing"}}}
	all := func(string) bool { return true }
	try := &attempt{data: &planData{}}
	try.addGroups(synced, all)
	require.Equal(t, 1, try.data.Summarized().Totals.Groups)

	*try.data = try.data.WithAppendix(planData{}) // as after an error of the store
	require.Equal(t, groupsync.Unknown, try.data.Summarized().Totals.Groups)

	try.addGroups(synced, all) // for other topics
	require.Equal(t, groupsync.UnknownEffect(), try.data.Summarized().Totals.Effect)
}
