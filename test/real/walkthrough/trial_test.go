package walkthrough_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// paste runs a document's tagged code blocks in bash and returns the output. It fails if a command fails or if a
// background job is still running at the end.
func (s *site) paste(tag string) string {
	s.t.Helper()
	harness.Needs(s.t, "curl")
	s.Env = append(s.Env, "TMPDIR="+s.t.TempDir())
	script := "trap 'jobs -rp | xargs -r kill -9; wait' EXIT\n" + strings.Join(s.Scripts(tag), "") + `test -z "$(jobs -rp)"`
	shell := s.Start("shell", command(script))
	require.Zero(s.t, shell.AwaitExit())
	return shell.Log()
}

// TestTutorials pastes the tutorials that need no Kafka installation into a shell.
func TestTutorials(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	cluster := filepath.Join(t.TempDir(), "trial-kafka")
	harness.Run(t, "go", "build", "-o", cluster, "../../cmd/trial-kafka").OK(t)
	for _, name := range []string{"tutorials/first-mirror.md", "tutorials/controllers-and-workers.md"} {
		t.Run(filepath.Base(name), func(t *testing.T) {
			t.Parallel()
			s := newSite(t, name, "bin/trial-kafka", cluster)
			s.Replace("8080", portOf(s.address))
			for _, port := range []string{"8081", "8082", "19092", "29092"} {
				s.Replace(port, portOf(harness.FreeAddress(t)))
			}
			s.paste("trial")
		})
	}
}
