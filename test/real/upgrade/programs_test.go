package upgrade_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

// programs is the directory with the programs of a commit.
type programs string

// current stands for the programs of the work tree.
const current programs = ""

// path returns the first word of a command line; see harness.Command.
func (p programs) path(name string) string { return filepath.Join(string(p), name) }

// build returns the programs of a commit, which stay in the cache.
func build(t *testing.T, revision string) programs {
	t.Helper()
	commit := strings.TrimSpace(harness.Run(t, "git", "rev-parse", "--verify", revision+"^{commit}").OK(t))
	root := strings.TrimSpace(harness.Run(t, "git", "rev-parse", "--show-toplevel").OK(t))
	dir, err := kafkatest.Cached("programs-"+commit, func(dir string) error {
		source := t.TempDir()
		archive := filepath.Join(source, "source.tar")
		harness.Run(t, "git", "-C", root, "archive", "--output", archive, commit).OK(t)
		harness.Run(t, "tar", "-C", source, "-xf", archive).OK(t)

		line := []string{"go", "build", "-o", dir + "/", "./cmd/causeway", "./cmd/controller", "./cmd/worker"}
		harness.Command{Line: line, Dir: source, Timeout: 20 * time.Minute}.Run(t).OK(t)
		return errors.Join(
			os.Rename(filepath.Join(dir, "controller"), filepath.Join(dir, "causeway-controller")),
			os.Rename(filepath.Join(dir, "worker"), filepath.Join(dir, "causeway-worker")),
		)
	})
	require.NoError(t, err)
	return programs(dir)
}
