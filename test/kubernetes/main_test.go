//go:build linux

package kubernetes_test

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kafkatest"
)

const (
	root  = "../.."
	chart = root + "/charts/causeway"

	waitTimeout  = 5 * time.Minute // generous, because many programs start at once on few cores
	pollInterval = 500 * time.Millisecond

	// insideVariable is set for the test binary that runs inside the namespaces.
	insideVariable = "CAUSEWAY_TEST_NAMESPACES"
)

func TestMain(m *testing.M) {
	cache, _ := os.UserCacheDir() // without a cache directory, the tools can still be in PATH
	home := cmp.Or(os.Getenv("CAUSEWAY_KUBERNETES_HOME"), filepath.Join(cache, "causeway-kubernetes"))
	_ = os.Setenv("PATH", home+"/bin:"+os.Getenv("PATH")+":/usr/sbin:/sbin") // the name and the value are valid
	kafkatest.MainIsolated(m)
}

// skipOnError skips the test with one visible line if err is not nil.
func skipOnError(t *testing.T, err error) {
	t.Helper()
	if err == nil {
		return
	}
	require.NotEqual(t, "1", os.Getenv("CAUSEWAY_REQUIRE_KUBERNETES"), "Kubernetes is required: %v", err)
	fmt.Fprintf(os.Stderr, "!!! SKIPPING %s, WHICH NEEDS KUBERNETES (see test/kubernetes/doc.go): %v\n", t.Name(), err)
	t.Skip(err)
}

func needs(t *testing.T, programs ...string) {
	t.Helper()
	for _, program := range programs {
		_, err := exec.LookPath(program)
		skipOnError(t, err)
	}
}

// inNamespaces runs body in a second test binary that has its own network, mounts and process IDs. When that binary
// exits, the kernel kills every process that it started. The namespaces have no access to the network.
func inNamespaces(t *testing.T, body func()) {
	t.Helper()
	if os.Getenv(insideVariable) != "" {
		body()
		return
	}
	needs(t, "unshare", "ip", "etcd", "kube-apiserver", "kube-controller-manager", "kubectl", "helm")
	unshare := []string{"--net", "--mount", "--uts", "--ipc", "--pid", "--fork", "--kill-child", "--mount-proc"}
	if os.Geteuid() != 0 {
		unshare = append(unshare, "--map-root-user")
	}
	// The shell stays as process 1, and reaps orphaned processes.
	unshare = append(unshare, "sh", "-c", `ip link set lo up && "$@"; exit $?`, "sh")
	if out, err := exec.CommandContext(t.Context(), "unshare", slices.Concat(unshare, []string{"true"})...).CombinedOutput(); err != nil {
		skipOnError(t, fmt.Errorf("cannot create namespaces: %w: %s", err, strings.Join(strings.Fields(string(out)), " ")))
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
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	require.NoError(t, cmd.Run())
}

// try runs a program with the given standard input. It returns the standard output. An error includes both outputs.
func try(ctx context.Context, input string, line ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s%s", strings.Join(line, " "), err, out, stderr.String())
	}
	return strings.TrimSpace(string(out)), nil
}

// run runs a program, requires success and returns the standard output.
func run(t *testing.T, line ...string) string {
	t.Helper()
	out, err := try(t.Context(), "", line...)
	require.NoError(t, err)
	return out
}

// start runs a server until the test ends. If the test fails, it prints the end of the server's log.
func start(t *testing.T, line ...string) *kafkatest.Program {
	t.Helper()
	p := kafkatest.NewProgram(filepath.Base(line[0]), t.TempDir(), line...)
	require.NoError(t, p.Start())
	t.Cleanup(func() {
		require.NoError(t, p.Kill())
		if t.Failed() {
			t.Log(p.Tail())
		}
	})
	return p
}

// eventually polls condition until it returns nil, for at most waitTimeout.
func eventually(t *testing.T, condition func() error) {
	t.Helper()
	poll := time.NewTicker(pollInterval)
	defer poll.Stop()
	deadline := time.Now().Add(waitTimeout)
	for err := condition(); err != nil; err = condition() {
		require.True(t, time.Now().Before(deadline), "not within %s: %v", waitTimeout, err)
		<-poll.C
	}
}

// eventuallyRuns repeats a command until it succeeds.
func eventuallyRuns(t *testing.T, line ...string) {
	t.Helper()
	eventually(t, func() error { _, err := try(t.Context(), "", line...); return err })
}

// write creates a file and returns its path.
func write(t *testing.T, dir, name, text string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}
