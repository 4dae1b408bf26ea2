package cli

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kversion"
)

func TestCheckWarnsAboutBrokersWithoutTopicIDs(t *testing.T) {
	t.Parallel()
	l := newCheckedLab(t, []kfake.Opt{kfake.MaxVersions(kversion.V2_7_0())}, nil)
	require.NoError(t, l.source.CreateTopic("orders", 1, nil))
	code, stdout := l.check(t, l.file(t, `include: [orders]`, "", "offsets: {dir: "+t.TempDir()+"}\n"))
	require.Equal(t, 0, code, stdout)
	require.Regexp(t, `warning +source topic IDs`, stdout)
	require.NotContains(t, stdout, "target topic IDs")
}
