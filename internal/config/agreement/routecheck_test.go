package agreement

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/config"
)

func TestMappingOfATopicMayBeRemovedTogetherWithItsSelection(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		include, exclude []string
		compared         bool
	}{
		{compared: true}, {include: []string{"ord.*"}, compared: true}, {include: []string{"clicks"}}, {exclude: []string{"orders"}},
	} {
		f := new(config.Default()).SectionRoute()
		f.Topics.Include, f.Topics.Exclude = row.include, row.exclude
		h, err := f.Handler()
		require.NoError(t, err)
		require.Equal(t, row.compared, RouteCheck(f, h).TargetTopic("orders") != "", "%+v", row)
	}
}
