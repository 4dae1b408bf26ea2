package check

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/config"
)

func TestLoopsDropIsReportedAsExperimental(t *testing.T) {
	t.Parallel()
	p := &checker{file: new(config.Default()).SectionRoute()}
	p.checkExperimental()
	require.Empty(t, p.Findings)
	p.file.Loops = config.LoopsDrop
	p.checkExperimental()
	require.Equal(t, 1, p.Count(Warning))
}
