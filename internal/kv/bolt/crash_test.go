package bolt

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/test/kit/kvtest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// keysPerSave is the number of keys that the child process writes in each save. After the child is killed,
// all those keys must have the same value.
const keysPerSave = 40

func child(mode, dir string) error {
	switch mode {
	case "save":
		return childSave(dir)
	case "full":
		limit := syscall.Rlimit{Cur: 256 << 10, Max: 256 << 10}
		if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &limit); err != nil {
			return err
		}
		_, err := saveUntilFull(context.Background(), dir)
		return err
	}
	return fmt.Errorf("unknown child mode %q", mode)
}

// childSave runs in the child process. It increments its keys in a loop, and prints their value after each write.
func childSave(dir string) error {
	ctx := context.Background()
	s, err := Open(dir)
	if err != nil {
		return err
	}
	keys := make([]string, keysPerSave)
	for i := range keys {
		keys[i] = key(i)
	}
	for {
		if err := kvtest.Increment(ctx, s, keys...); err != nil {
			return err
		}
		found, err := s.Get(ctx, keys[0])
		if err != nil {
			return err
		}
		fmt.Println(string(found[keys[0]].Value))
	}
}

func startChild(t *testing.T, mode, dir string) (*exec.Cmd, *bufio.Scanner) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), childVariable+"="+mode, "CAUSEWAY_BOLT_TEST_DIR="+dir)
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	return cmd, bufio.NewScanner(out)
}

// readSome reads a random number of output lines from the child process, at least one, and returns the value in the
// last line.
func readSome(t *testing.T, lines *bufio.Scanner) int {
	t.Helper()
	last := 0
	for range 1 + rand.IntN(30) {
		require.True(t, lines.Scan(), "the child process exited")
		n, err := strconv.Atoi(lines.Text())
		require.NoError(t, err)
		last = n
	}
	return last
}

// storedValue checks that all keys have the same value, and returns that value.
func storedValue(t *testing.T, dir string) int {
	t.Helper()
	s := open(t, dir)
	all := kvtest.All(t, s, "")
	require.NoError(t, s.Close())
	require.Len(t, all, keysPerSave)
	for _, text := range all {
		require.Equal(t, all[key(0)], text, "a save was only partly stored")
	}
	n, err := strconv.Atoi(all[key(0)])
	require.NoError(t, err)
	return n
}

func TestKilledInTheMiddleOfSaves(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for range 8 {
		cmd, lines := startChild(t, "save", dir)
		acknowledged := readSome(t, lines)
		require.NoError(t, cmd.Process.Kill())
		_ = cmd.Wait()
		require.GreaterOrEqual(t, storedValue(t, dir), acknowledged, "an acknowledged save was lost")
	}
}

func TestCopyOfPausedProcess(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cmd, lines := startChild(t, "save", dir)
	for range 8 {
		acknowledged := readSome(t, lines)
		require.NoError(t, cmd.Process.Signal(syscall.SIGSTOP))
		waitStopped(t, cmd.Process.Pid)
		copied := t.TempDir()
		copyFile(t, filepath.Join(dir, FileName), filepath.Join(copied, FileName))
		require.GreaterOrEqual(t, storedValue(t, copied), acknowledged)
		require.NoError(t, cmd.Process.Signal(syscall.SIGCONT))
	}
	require.NoError(t, cmd.Process.Kill())
	_ = cmd.Wait()
}

// waitStopped waits until all threads of the child have stopped, because signal delivery is asynchronous.
func waitStopped(t *testing.T, pid int) {
	t.Helper()
	var status syscall.WaitStatus
	for {
		_, err := syscall.Wait4(pid, &status, syscall.WUNTRACED, nil)
		if errors.Is(err, syscall.EINTR) {
			continue
		}
		require.NoError(t, err)
		break
	}
	require.True(t, status.Stopped())
}

// saveUntilFull adds keys until the disk is full, and returns the number of successful writes.
func saveUntilFull(ctx context.Context, dir string) (int, error) {
	s, err := Open(dir)
	if err != nil {
		return 0, err
	}
	for n := range 100_000 {
		if err := add(ctx, s, n); err != nil {
			return n, errors.Join(err, s.Close())
		}
	}
	return 0, errors.Join(errors.New("the disk was never full"), s.Close())
}

func TestFileSizeLimit(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), childVariable+"=full", "CAUSEWAY_BOLT_TEST_DIR="+dir)
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	require.ErrorAs(t, err, &exit, "%s", out)
	require.Equal(t, 1, exit.ExitCode(), "the child must exit with an error, not a signal or a panic: %s", out)
	for _, want := range []string{kv.ErrWriteFailed.Error(), filepath.Join(dir, FileName), syscall.EFBIG.Error()} {
		require.Contains(t, string(out), want)
	}
	require.Positive(t, count(t, dir), "acknowledged checkpoints must be preserved")
}

func TestFullDisk(t *testing.T) {
	dir := mountSmall(t)
	acknowledged, err := saveUntilFull(t.Context(), dir)
	requireStorage(t, err, filepath.Join(dir, FileName), syscall.ENOSPC)
	require.ErrorIs(t, err, kv.ErrWriteFailed)
	require.GreaterOrEqual(t, acknowledged, 10)
	require.Equal(t, acknowledged, count(t, dir), "acknowledged checkpoints must be preserved")

	require.NoError(t, syscall.Mount("", dir, "", syscall.MS_REMOUNT, "size=8m"))
	s, err := Open(dir)
	require.NoError(t, err)
	require.NoError(t, add(t.Context(), s, acknowledged), "writes succeed once there is free space")
	require.NoError(t, s.Close())
	require.Equal(t, acknowledged+1, count(t, dir))
}

func TestReadOnlyDisk(t *testing.T) {
	dir := mountSmall(t)
	fill(t, dir, 3)
	require.NoError(t, syscall.Mount("", dir, "", syscall.MS_REMOUNT|syscall.MS_RDONLY, ""))
	_, err := Open(dir)
	requireStorage(t, err, filepath.Join(dir, FileName), syscall.EROFS)
}

func requireStorage(t *testing.T, err error, path string, cause syscall.Errno) {
	t.Helper()
	require.ErrorIs(t, err, cause)
	require.ErrorContains(t, err, path)
}

// mountSmall mounts a 256 KiB tmpfs, or skips the test if that is not allowed. TestFileSizeLimit runs everywhere.
// The test must not be parallel: a child process of another test holds a copy of every open file between fork and exec,
// and a remount or an unmount in that time fails with EBUSY.
func mountSmall(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=256k"); err != nil {
		t.Skipf("%scannot mount a tmpfs: %v", testkit.NeedsPrivileges, err)
	}
	t.Cleanup(func() { require.NoError(t, syscall.Unmount(dir, 0)) })
	return dir
}
