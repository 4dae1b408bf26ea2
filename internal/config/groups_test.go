package config

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestInvalidGroupSyncNamesKeys(t *testing.T) {
	t.Parallel()
	require.NoError(t, Default().Route.Sync.Groups.validate())
	err := GroupSync{Include: []string{"ok", "*"}, Exclude: []string{"("}}.validate()
	for _, key := range []string{"route.sync.groups.include[1] (--groups)", "route.sync.groups.exclude[0]", "route.sync.groups.interval"} {
		require.ErrorContains(t, err, key)
	}
	require.ErrorContains(t, GroupSync{Exclude: []string{"a"}, Interval: seconds(5)}.validate(), "route.sync.groups.exclude")
}
