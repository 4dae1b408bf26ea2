package selection

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPrefixOfOneCharacterIsNotATypo(t *testing.T) {
	t.Parallel()
	require.Empty(t, patternHint(`\..*`, []string{"orders"}))
	require.NotEmpty(t, patternHint(`ordr.*`, []string{"orders"}))
}
