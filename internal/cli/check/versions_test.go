package check

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kversion"
)

func TestCheckWarnsAboutBrokersWithoutTopicIDs(t *testing.T) {
	t.Parallel()
	l := newFixture(t, []kfake.Opt{kfake.MaxVersions(kversion.V2_7_0())}, nil)
	require.NoError(t, l.source.CreateTopic("orders", 1, nil))
	r := l.check(t, l.file(t, `include: [orders]`, "", "offsets: {dir: "+t.TempDir()+"}\n"))
	require.Zero(t, r.Count(Error), r.Findings)
	requireFinding(t, r, Warning, "source topic IDs", "none")
	require.NotContains(t, fmt.Sprint(r.Findings), "target topic IDs")
}
