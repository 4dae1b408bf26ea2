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

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/storetest"
)

// partitionsPerSave is the number of partitions that the child process writes in each save. After the child is killed,
// all those partitions must have the same offset.
const partitionsPerSave = 40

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

// childSave runs in the child process. It saves checkpoints in a loop and prints the offset of each completed save.
func childSave(dir string) error {
	ctx := context.Background()
	s, err := Open(dir)
	if err != nil {
		return err
	}
	for offset := route.Offset(0); ; offset++ {
		checkpoints := make([]offsets.Checkpoint, partitionsPerSave)
		for i := range checkpoints {
			checkpoints[i] = storetest.Checkpoint("topic", int32(i), offset)
		}
		if offset == 0 {
			now, err := s.Load(ctx, []route.Partition{checkpoints[0].Partition})
			if err != nil {
				return err
			}
			if c, ok := now[checkpoints[0].Partition]; ok {
				offset = c.SourceOffset
				continue
			}
			for _, c := range checkpoints {
				if err := s.Begin(ctx, nil, c); err != nil {
					return err
				}
			}
		}
		if err := s.Save(ctx, checkpoints); err != nil {
			return err
		}
		fmt.Println(offset)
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

// readSome reads a random number of output lines from the child process, at least one, and returns the offset in the
// last line.
func readSome(t *testing.T, lines *bufio.Scanner) route.Offset {
	t.Helper()
	last := route.NoOffset
	for range 1 + rand.IntN(30) {
		require.True(t, lines.Scan(), "the child process exited")
		n, err := strconv.Atoi(lines.Text())
		require.NoError(t, err)
		last = route.Offset(n)
	}
	return last
}

// storedOffset checks that all partitions have the same stored offset, and returns that offset.
func storedOffset(t *testing.T, dir string) route.Offset {
	t.Helper()
	s, err := Open(dir)
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close()) }()
	parts := stored(t, s)
	require.Len(t, parts, partitionsPerSave)
	found, err := s.Load(t.Context(), parts)
	require.NoError(t, err)
	first := found[parts[0]].SourceOffset
	for _, c := range found {
		require.Equal(t, first, c.SourceOffset, "a save was only partly stored")
	}
	return first
}

func TestKilledInTheMiddleOfSaves(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for range 8 {
		cmd, lines := startChild(t, "save", dir)
		acknowledged := readSome(t, lines)
		require.NoError(t, cmd.Process.Kill())
		_ = cmd.Wait()
		require.GreaterOrEqual(t, storedOffset(t, dir), acknowledged, "an acknowledged save was lost")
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
		require.GreaterOrEqual(t, storedOffset(t, copied), acknowledged)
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

// saveUntilFull adds partitions until the disk is full, and returns the number of successful writes.
func saveUntilFull(ctx context.Context, dir string) (int, error) {
	s, err := Open(dir)
	if err != nil {
		return 0, err
	}
	for n := range 100_000 {
		if err := s.Begin(ctx, nil, storetest.Checkpoint("topic", int32(n), 100)); err != nil {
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
	require.Equal(t, "write checkpoint in "+filepath.Join(dir, FileName)+": "+
		"file resize error: truncate "+filepath.Join(dir, FileName)+": file too large\n", string(out))
	require.Positive(t, count(t, dir), "acknowledged checkpoints must be preserved")
}

func TestFullDisk(t *testing.T) {
	t.Parallel()
	dir := mountSmall(t)
	acknowledged, err := saveUntilFull(t.Context(), dir)
	requireStorage(t, err, filepath.Join(dir, FileName), syscall.ENOSPC)
	require.GreaterOrEqual(t, acknowledged, 10)
	require.Equal(t, acknowledged, count(t, dir), "acknowledged checkpoints must be preserved")

	require.NoError(t, syscall.Mount("", dir, "", syscall.MS_REMOUNT, "size=8m"))
	s, err := Open(dir)
	require.NoError(t, err)
	require.NoError(t, s.Begin(t.Context(), nil, storetest.Checkpoint("topic", int32(acknowledged), 100)), "writes succeed once there is free space")
	require.NoError(t, s.Close())
	require.Equal(t, acknowledged+1, count(t, dir))
}

func TestReadOnlyDisk(t *testing.T) {
	t.Parallel()
	dir := mountSmall(t)
	fill(t, dir, 3)
	require.NoError(t, syscall.Mount("", dir, "", syscall.MS_REMOUNT|syscall.MS_RDONLY, ""))
	_, err := Open(dir)
	requireStorage(t, err, filepath.Join(dir, FileName), syscall.EROFS)
}

func requireStorage(t *testing.T, err error, path string, cause syscall.Errno) {
	t.Helper()
	var storage *offsets.StorageError
	require.ErrorAs(t, err, &storage)
	require.Equal(t, path, storage.Path)
	require.ErrorIs(t, err, cause)
	require.ErrorContains(t, err, path)
}

// mountSmall mounts a 256 KiB tmpfs, or skips the test if that is not allowed. TestFileSizeLimit runs everywhere.
func mountSmall(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=256k"); err != nil {
		t.Skipf("cannot mount a tmpfs: %v", err)
	}
	t.Cleanup(func() { require.NoError(t, syscall.Unmount(dir, 0)) })
	return dir
}
