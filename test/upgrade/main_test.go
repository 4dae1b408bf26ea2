package upgrade_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// oldCommit is the last commit before standalone mode was reimplemented as a controller and a worker in one process.
const oldCommit = "9f0e7d31d0252e29dcb96140d919a5758ae1b5af"

// currentPrograms is the directory of the programs under test.
var currentPrograms string

func TestMain(m *testing.M) {
	kafkatest.Main(testkit.Built{
		M: m, Programs: []string{"worker", "controller", "causeway"}, Use: func(dir string) { currentPrograms = dir },
	})
}

// oldPrograms returns the directory of the programs of oldCommit.
func oldPrograms(t *testing.T) string {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), "git", "cat-file", "-e", oldCommit).CombinedOutput(); err != nil {
		t.Skipf("THE UPGRADE IS NOT TESTED: commit %s is not available (run `git fetch --unshallow`): %v %s", oldCommit, err, out)
	}
	name := fmt.Sprintf("programs-%s-%s-%s", oldCommit[:7], runtime.GOOS, runtime.GOARCH)
	dir, err := kafkatest.Cached(name, func(dir string) error {
		source := t.TempDir()
		archive := filepath.Join(source, "source.tar")
		for _, args := range [][]string{
			{"git", "-C", "../..", "archive", "--output", archive, oldCommit},
			{"tar", "-xf", archive, "-C", source},
			{"go", "build", "-C", source, "-o", dir + string(os.PathSeparator), "./cmd/causeway", "./cmd/controller", "./cmd/worker"},
		} {
			if out, err := exec.CommandContext(t.Context(), args[0], args[1:]...).CombinedOutput(); err != nil {
				return fmt.Errorf("%v: %w\n%s", args, err, out)
			}
		}
		return nil
	})
	require.NoError(t, err)
	return dir
}
