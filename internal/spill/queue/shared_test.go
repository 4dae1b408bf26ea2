package queue

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/slab"
)

func TestFilesOfOtherRoutesAreNotCountedTwice(t *testing.T) {
	t.Parallel()
	cfg := DefaultConfig()
	cfg.Dir, cfg.MaxBytes = t.TempDir(), 1<<20
	for _, dir := range []string{asideDir, "routes/east/" + asideDir} {
		require.NoError(t, os.MkdirAll(filepath.Join(cfg.Dir, dir), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(cfg.Dir, dir, "kept"), make([]byte, 1000), 0o600))
	}
	space := slab.NewBudget(cfg.MaxBytes)
	s, err := Open(cfg, Deps{Space: space})
	require.NoError(t, err)
	require.EqualValues(t, 1000, space.Used())
	require.NoError(t, s.Close())
}
