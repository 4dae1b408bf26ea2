package testkit

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// ProgramsVariable is the name of an environment variable. It holds the directory with the programs that test/cmd/suite
// has built.
const ProgramsVariable = "CAUSEWAY_PROGRAMS"

// ShortTimers names a build of causeway whose timers are a tenth of the usual ones. It retries a halted partition after
// 1 s. It treats a missing source topic as deleted after 3 s, and reports records missing from the target as lost after
// 6 s.
const ShortTimers = "short-timers"

// Build writes the named program to the given path. The name is causeway, causeway-worker (or worker), or ShortTimers.
// If test/cmd/suite has already built the program, Build links to that file.
func Build(ctx context.Context, name, at string) error {
	name = strings.TrimPrefix(name, "causeway-")
	if dir := os.Getenv(ProgramsVariable); dir != "" && os.Link(filepath.Join(dir, name), at) == nil {
		return nil
	}
	const module = "github.com/causeway-mirror/causeway/"
	args := []string{"build", "-o", at, module + "cmd/" + name}
	if name == ShortTimers {
		args = []string{"build", "-o", at, "-ldflags=-X " + module + "internal/worker.shortTimers=1", module + "cmd/causeway"}
	}
	if out, err := exec.CommandContext(ctx, "go", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w\n%s", name, err, out)
	}
	return nil
}

// built holds the programs that this test binary has built. Main removes them.
var built struct { //nolint:gochecknoglobals // TestMain has no other way to share state with the tests
	mu  sync.Mutex // one build at a time
	dir string     // guarded by mu
}

// Program returns the path of the named program (see Build), and builds the program on first use. It skips the test in
// short mode.
func Program(t testing.TB, name string) string {
	t.Helper()
	NotShort(t)
	built.mu.Lock()
	defer built.mu.Unlock()
	if built.dir == "" {
		dir, err := os.MkdirTemp("", "causeway-programs-") //nolint:usetesting // all tests share the directory
		require.NoError(t, err)
		built.dir = dir
	}
	path := filepath.Join(built.dir, name)
	if _, err := os.Stat(path); err != nil {
		require.NoError(t, Build(t.Context(), name, path))
	}
	return path
}

// removePrograms runs the tests, and then removes the programs that they have built.
type removePrograms struct{ m Runner }

// Run runs the tests and returns their exit code.
func (r removePrograms) Run() int {
	code := r.m.Run()
	built.mu.Lock()
	defer built.mu.Unlock()
	_ = os.RemoveAll(built.dir) // best effort
	return code
}
