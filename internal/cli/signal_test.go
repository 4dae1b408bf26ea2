package cli

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/cli/demo"
	"github.com/causeway-mirror/causeway/internal/human"
)

// childProcess is causeway running in a separate process.
type childProcess struct {
	cmd       *exec.Cmd
	out, errs safeBuffer
	done      chan error
}

func launch(t *testing.T, args ...string) *childProcess {
	t.Helper()
	p := &childProcess{cmd: exec.CommandContext(t.Context(), os.Args[0], args...), done: make(chan error, 1)}
	p.cmd.Env = append(os.Environ(), asProgram+"=1")
	p.cmd.Stdout, p.cmd.Stderr = &p.out, &p.errs
	require.NoError(t, p.cmd.Start())
	go func() { p.done <- p.cmd.Wait() }()
	t.Cleanup(func() { _ = p.cmd.Process.Kill() })
	return p
}

func (p *childProcess) api(t *testing.T) string {
	t.Helper()
	address := regexp.MustCompile(`http://[0-9.:]+`)
	require.Eventually(t, func() bool { return address.MatchString(p.out.String()) }, 30*time.Second, 5*time.Millisecond, "stderr: %s", p.errs.String())
	return address.FindString(p.out.String())
}

func (p *childProcess) wait(t *testing.T) int {
	t.Helper()
	select {
	case <-p.done:
		return p.cmd.ProcessState.ExitCode()
	case <-time.After(40 * time.Second):
		t.Fatalf("the program did not end; stderr: %s", p.errs.String())
		return 0
	}
}

func TestSignals(t *testing.T) {
	t.Parallel()
	source, target := embedded(t, "orders"), embedded(t)
	fill(t, source, "orders", sampleRecords()...)
	args := []string{"run", "--topics", "orders", "--listen", "127.0.0.1:0", "--source", source.ListenAddrs()[0], "--target", target.ListenAddrs()[0]}
	t.Run("terminated: drains, commits, exit 0", func(t *testing.T) {
		t.Parallel()
		p := launch(t, append(args, "--state", filepath.Join(t.TempDir(), "state"))...)
		code, _, stderr := command(t.Context(), "wait", "--topic", "orders", "--timeout", "30s", "--api", p.api(t))
		require.Equal(t, 0, code, stderr)
		require.NoError(t, p.cmd.Process.Signal(syscall.SIGTERM))
		require.Equal(t, 0, p.wait(t), p.errs.String())
		require.Contains(t, p.errs.String(), "draining")
	})
	// A crashing Go program exits with code 2 by default. That is also the code of a usage error, after which systemd
	// is configured not to restart the process.
	t.Run("a crash is not a usage error", func(t *testing.T) {
		t.Parallel()
		p := launch(t, append(args, "--state", filepath.Join(t.TempDir(), "state"))...)
		p.api(t)
		require.NoError(t, p.cmd.Process.Signal(syscall.SIGQUIT))
		require.Equal(t, -1, p.wait(t), "ended by SIGABRT")
	})
	for name, soon := range map[string]bool{"a second signal exits immediately": false, "a second signal right after the first exits immediately": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			requireExitOnSecondSignal(t, source, args, soon)
		})
	}
}

// requireExitOnSecondSignal blocks the graceful shutdown, sends a second signal, and asserts that the process exits.
// The argument "soon" sends the second signal immediately, to check that it is not lost while the first signal is being
// handled.
func requireExitOnSecondSignal(t *testing.T, source *kfake.Cluster, args []string, soon bool) {
	t.Helper()
	// Use one partition. With more partitions, the delayed response would cause the connection to close, and the
	// shutdown would have no in-flight request to wait for.
	topic := "alone" + strconv.FormatBool(soon)
	require.NoError(t, source.CreateTopic(topic, 1, nil))
	fill(t, source, topic, kgo.Record{Value: []byte("one")})
	silent := embedded(t)
	release := make(chan struct{})
	t.Cleanup(func() { close(release) }) // must run before the cluster is closed
	asked := make(chan struct{}, 100)
	silent.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		silent.KeepControl()
		asked <- struct{}{}
		silent.SleepControl(func() { <-release })
		return nil, nil, false
	})
	p := launch(t, append(slices.Replace(slices.Clone(args), 2, 3, topic), "--target", silent.ListenAddrs()[0], "--state", filepath.Join(t.TempDir(), "state"))...)
	<-asked // a Produce request is in flight without a response, so the graceful shutdown blocks
	began := time.Now()
	require.NoError(t, p.cmd.Process.Signal(syscall.SIGTERM))
	if !soon {
		require.Eventually(t, func() bool { return strings.Contains(p.errs.String(), "draining") }, 20*time.Second, time.Millisecond)
		began = time.Now()
	}
	require.NoError(t, p.cmd.Process.Signal(os.Interrupt))
	require.Equal(t, -1, p.wait(t), "ended by the signal itself")
	require.Less(t, time.Since(began), 5*time.Second)
}

// eventually polls the ok function until it returns true. Unlike require.Eventually, it lets the caller build the
// failure message after the timeout.
func eventually(ok func() bool, within time.Duration) bool {
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(within); time.Now().Before(deadline); <-tick.C {
		if ok() {
			return true
		}
	}
	return false
}

// The exactly-once guarantee: after repeated kill -9 under load, the target has every record once and in order.
func TestKilledUnderLoad(t *testing.T) {
	t.Parallel()
	source, err := demo.NewCluster(t.Context(), kfake.NumBrokers(2))
	require.NoError(t, err)
	t.Cleanup(source.Close)
	target, err := demo.NewCluster(t.Context(), kfake.NumBrokers(2))
	require.NoError(t, err)
	t.Cleanup(target.Close)
	for _, topic := range demo.Topics() {
		require.NoError(t, source.CreateTopic(topic.Name, topic.Partitions, nil))
	}
	rate := 5000
	if testing.Short() { // under the race detector, the generator alone would use a whole core
		rate = 500
	}
	g, err := demo.NewGenerator(source.ListenAddrs(), rate)
	require.NoError(t, err)
	t.Cleanup(g.Close)
	clusters := []string{"--source", strings.Join(source.ListenAddrs(), ","), "--target", strings.Join(target.ListenAddrs(), ","), "--topics", ".*"}
	args := append([]string{"run", "--listen", "127.0.0.1:0", "--state", filepath.Join(t.TempDir(), "state"), "--commit-interval", "500ms"}, clusters...)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var load errgroup.Group
	load.Go(func() error { return g.Run(ctx) })
	copied := func() (sum int64) {
		for _, topic := range demo.Topics() {
			for _, info := range target.PartitionInfos(topic.Name) {
				sum += info.HighWatermark
			}
		}
		return sum
	}
	for range 4 {
		p := launch(t, args...)
		p.api(t)
		before := copied()
		if !eventually(func() bool { return copied() > before+int64(rate)*4/5 }, time.Minute) {
			_, stdout, _ := command(t.Context(), "partitions", "list", "--api", p.api(t))
			t.Fatalf("%d records copied, %d before the restart\n%s\n%s", copied(), before, stdout, p.errs.String())
		}
		require.NoError(t, p.cmd.Process.Kill())
		p.wait(t)
	}
	stop()
	require.NoError(t, load.Wait())
	p := launch(t, args...)
	code, stdout, stderr := command(t.Context(), "wait", "--timeout", "30s", "--api", p.api(t))
	require.Equal(t, 0, code, stdout+stderr+p.errs.String())
	code, stdout, stderr = command(t.Context(), append([]string{"verify"}, clusters...)...)
	require.Equal(t, 0, code, stdout+stderr)
	require.Contains(t, stdout, "equal: "+human.Count(g.Sent())+" records")
	require.NoError(t, p.cmd.Process.Signal(syscall.SIGTERM))
	require.Equal(t, 0, p.wait(t), p.errs.String())
}
