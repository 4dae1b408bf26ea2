package config

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/config/conf"
)

func TestInvalidGroupSyncNamesKeys(t *testing.T) {
	t.Parallel()
	require.NoError(t, Default().Route.Sync.Groups.validate())
	f := Default()
	f.Route.Sync.Groups = GroupSync{Include: []string{"ok", "*"}, Exclude: []string{"("}}
	err := f.ValidateRoute()
	for _, key := range []string{"route.sync.groups.include[1] (--groups)", "route.sync.groups.exclude[0]", "route.sync.groups.interval"} {
		require.ErrorContains(t, err, key)
	}
	require.ErrorContains(t, GroupSync{Exclude: []string{"a"}, Interval: conf.Duration(5 * time.Second)}.validate(), "route.sync.groups.exclude")
}

func TestUnknownCodeInReadinessIgnoreIsAnError(t *testing.T) {
	t.Parallel()
	f := Default()
	f.Route.Readiness.Ignore = []string{"quota_missing", "group_not_selectd:a"}
	require.ErrorContains(t, f.ValidateRoute(), `route.readiness.ignore[1] "group_not_selectd:a": unknown code, did you mean "group_not_selected"?`)
}
