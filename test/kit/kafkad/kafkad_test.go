package kafkad

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestJDKPrefersJavaHome(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(home, "bin"), 0o750))
	java := filepath.Join(home, "bin", "java")
	require.NoError(t, os.WriteFile(java, nil, 0o700))
	found, err := JDK(home, "java")
	require.NoError(t, err)
	require.Equal(t, java, found)
	_, err = JDK(home, "no-such-program-anywhere")
	require.Error(t, err)
}

func shell(t *testing.T, script string) *Process {
	t.Helper()
	p := &Process{Name: "shell", Dir: t.TempDir(), Args: []string{"/bin/sh", "-c", script}}
	require.NoError(t, p.Launch())
	t.Cleanup(func() { require.NoError(t, p.Kill()) })
	return p
}

func TestStopAndKillEndTheProcessGroup(t *testing.T) {
	t.Parallel()
	p := shell(t, "echo up; sleep 100 & wait")
	require.NoError(t, p.Until(t.Context(), func(context.Context) error {
		if !strings.Contains(p.Log(), "up") {
			return errors.New("not yet")
		}
		return nil
	}))
	require.Error(t, p.Launch(), "already running")
	require.NoError(t, p.Stop())
	require.False(t, p.Running())
	require.NoError(t, p.Stop(), "Stop is idempotent")
	require.NoError(t, p.Kill(), "Kill is idempotent")
	require.NoError(t, Poll(t.Context(), testkit.Timeout, func(context.Context) error {
		if !errors.Is(syscall.Kill(-p.Pid(), 0), syscall.ESRCH) {
			return errors.New("child processes are still running")
		}
		return nil
	}))
	require.NoError(t, p.Launch())
	require.NoError(t, p.Kill())
	require.Equal(t, -1, p.ExitCode())
}

func TestUntilReportsEarlyExit(t *testing.T) {
	t.Parallel()
	p := shell(t, "echo Address already in use; exit 3")
	err := p.Until(t.Context(), func(context.Context) error { return errors.New("not yet") })
	require.NotErrorIs(t, err, context.DeadlineExceeded)
	require.ErrorContains(t, err, "Address already in use")
	require.True(t, p.FailedTransiently())
	require.Equal(t, 3, p.ExitCode())
}

func TestRenderIsSorted(t *testing.T) {
	t.Parallel()
	require.Equal(t, "a=1\nb=2\n", string(Render(map[string]string{"b": "2", "a": "1"})))
}

func TestFreePortsDiffer(t *testing.T) {
	t.Parallel()
	ports, err := FreePorts(20)
	require.NoError(t, err)
	seen := map[int]bool{}
	for _, p := range ports {
		require.False(t, seen[p])
		seen[p] = true
	}
}

func TestFreePortIsUsableWhileProcessesStart(t *testing.T) {
	t.Parallel()
	var starters sync.WaitGroup
	t.Cleanup(starters.Wait)
	for range 4 {
		starters.Go(func() {
			for t.Context().Err() == nil {
				_ = exec.Command("true").Run() // only the fork matters
			}
		})
	}

	for range 200 {
		ports, err := FreePorts(1)
		require.NoError(t, err)
		listener, err := net.Listen("tcp", Loopback(ports[0]))
		require.NoError(t, err)
		require.NoError(t, listener.Close())
	}
}
