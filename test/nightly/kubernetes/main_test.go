//go:build linux

package kubernetes_test

import (
	"cmp"
	"context"
	"flag"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkad"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const (
	root  = "../../.."
	chart = root + "/charts/causeway"

	// insideVariable is set for the test binary that runs inside the namespaces.
	insideVariable = "CAUSEWAY_TEST_NAMESPACES"
)

func TestMain(m *testing.M) {
	cache, _ := os.UserCacheDir() // without a cache directory, the tools can still be in PATH
	home := cmp.Or(os.Getenv("CAUSEWAY_KUBERNETES_HOME"), filepath.Join(cache, "causeway-kubernetes"))
	_ = os.Setenv("PATH", home+"/bin:"+os.Getenv("PATH")+":/usr/sbin:/sbin") // the name and the value are valid
	kafkatest.MainIsolated(m)
}

// inNamespaces runs body in a second test binary that has its own network, mounts and process IDs. When that binary
// exits, the kernel kills every process that it started. The namespaces have no access to the network.
func inNamespaces(t *testing.T, body func()) {
	t.Helper()
	if os.Getenv(insideVariable) != "" {
		body()
		return
	}
	harness.Needs(t, "unshare", "ip", "etcd", "kube-apiserver", "kube-controller-manager", "kubectl", "helm")
	unshare := []string{"--net", "--mount", "--uts", "--ipc", "--pid", "--fork", "--kill-child", "--mount-proc"}
	if os.Geteuid() != 0 {
		unshare = append(unshare, "--map-root-user")
	}
	// The shell stays as process 1, and reaps orphaned processes.
	unshare = append(unshare, "sh", "-c", `ip link set lo up && "$@"; exit $?`, "sh")
	if err := harness.Run(t, slices.Concat([]string{"unshare"}, unshare, []string{"true"})...).Err(); err != nil {
		t.Skipf("%screate namespaces: %v", testkit.NeedsPrivileges, err)
	}
	// This process removes the files, because the mounts on them exist until the namespaces end. The path is short,
	// because the path of a socket has a length limit.
	dir, err := os.MkdirTemp("", "k8s") //nolint:usetesting // see above
	require.NoError(t, err)
	defer func() { require.NoError(t, os.RemoveAll(dir)) }()
	self, err := os.Executable()
	require.NoError(t, err)
	_, subtests, _ := strings.Cut(flag.Lookup("test.run").Value.String(), "/")
	cmd := exec.CommandContext(t.Context(), "unshare", append(unshare, self, "-test.run=^"+t.Name()+"$/"+subtests, "-test.v", "-test.parallel=3")...)
	cmd.Env = append(os.Environ(), insideVariable+"=1", "TMPDIR="+dir)
	var output strings.Builder
	cmd.Stdout = io.MultiWriter(t.Output(), &output)
	cmd.Stderr = cmd.Stdout
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	require.NoError(t, cmd.Run())
	require.Zero(t, strings.Count(output.String(), "--- SKIP"), "tests that were skipped inside the namespaces")
}

const (
	// waitTimeout replaces testkit.Timeout, because many programs start at once on few cores.
	waitTimeout = 5 * time.Minute
	// slowTimeout is the limit for a command. It is longer than waitTimeout, so that kubectl and helm report their own errors.
	slowTimeout = 2 * waitTimeout
)

// try runs a program with the given standard input.
func try(t *testing.T, input string, line ...string) harness.Result {
	t.Helper()
	return harness.Command{Line: line, Stdin: input, Timeout: slowTimeout}.Run(t)
}

// run runs a program, requires success and returns the standard output.
func run(t *testing.T, line ...string) string {
	t.Helper()
	return strings.TrimSpace(try(t, "", line...).OK(t))
}

// start runs a server until the test ends.
func start(t *testing.T, line ...string) *harness.Process {
	t.Helper()
	return harness.Start(t, filepath.Base(line[0]), line...)
}

// eventually is like testkit.Await, with waitTimeout.
func eventually(t *testing.T, check func() error) {
	t.Helper()
	require.NoError(t, kafkad.Poll(t.Context(), waitTimeout, func(context.Context) error { return check() }))
}

// eventuallyRuns repeats a command until it succeeds.
func eventuallyRuns(t *testing.T, line ...string) {
	t.Helper()
	eventually(t, func() error { return try(t, "", line...).Err() })
}

// write creates a file and returns its path.
func write(t *testing.T, dir, name, text string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}
