package config

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMappingOfATopicMayBeRemovedTogetherWithItsSelection(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		include, exclude []string
		compared         bool
	}{
		{compared: true}, {include: []string{"ord.*"}, compared: true}, {include: []string{"clicks"}}, {exclude: []string{"orders"}},
	} {
		f := Default()
		f.Route.Topics.Include, f.Route.Topics.Exclude = row.include, row.exclude
		h, err := f.Handler()
		require.NoError(t, err)
		require.Equal(t, row.compared, f.RouteCheck(h).TargetTopic("orders") != "", "%+v", row)
	}
}
