package cli

import (
	"context"
	"os"
	"os/signal"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// launch starts `causeway run` as a process of the operating system, with a state directory.
func launch(t *testing.T, source, target string) *harness.Process {
	t.Helper()
	return harness.Start(t, "mirror", "causeway", "run", "--source", source, "--target", target, "--topics", ".*",
		"--listen", "127.0.0.1:0", "--state", "state", "--commit-interval", "500ms")
}

func awaitLog(t *testing.T, p *harness.Process, text string) {
	t.Helper()
	testkit.AwaitTrue(t, func() bool { return strings.Contains(p.Log(), text) }, "the log lacks %q", text)
}

// endedBySignal is the result of harness.Process.AwaitExit if the process has no exit code.
const endedBySignal = -1

func TestSIGHUPWithoutAFileIsIgnoredAndSIGQUITIsACrash(t *testing.T) {
	t.Parallel()
	p := launch(t, "127.0.0.1:1", "127.0.0.1:2")
	p.API()
	require.NoError(t, syscall.Kill(p.Pid(), syscall.SIGHUP))
	awaitLog(t, p, "SIGHUP")
	p.Stop()

	// A crashing Go program exits with code 2 by default. That is also the code of a usage error, after which systemd
	// is configured not to restart the process.
	p.Start()
	p.API()
	require.NoError(t, syscall.Kill(p.Pid(), syscall.SIGQUIT))
	require.Equal(t, endedBySignal, p.AwaitExit())
}

func TestSecondSignalEndsABlockedShutdown(t *testing.T) {
	t.Parallel()
	if signal.Ignored(os.Interrupt) { // the processes would inherit that from a shell that runs the test in the background
		signal.Notify(make(chan os.Signal, 1), os.Interrupt)
	}
	// Without a pause, the second signal arrives while the first one is being handled, and must not be lost.
	for name, pause := range map[string]bool{"while draining": true, "at once": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			// Use one partition. With more partitions, the delayed response would cause the connection to close, and the
			// shutdown would have no in-flight request to wait for.
			source := embedded(t)
			require.NoError(t, source.CreateTopic("orders", 1, nil))
			fill(t, source, "orders", kgo.Record{Value: []byte("one")})
			silent := embedded(t)
			var inFlight atomic.Bool
			silent.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
				silent.KeepControl()
				inFlight.Store(true)
				silent.SleepControl(func() { <-t.Context().Done() })
				return nil, nil, false
			})
			p := launch(t, source.ListenAddrs()[0], silent.ListenAddrs()[0])
			testkit.AwaitTrue(t, inFlight.Load)

			require.NoError(t, syscall.Kill(p.Pid(), syscall.SIGTERM))
			if pause {
				awaitLog(t, p, "draining")
			}
			require.NoError(t, syscall.Kill(p.Pid(), syscall.SIGINT))
			require.Equal(t, endedBySignal, p.AwaitExit(), "a shutdown that runs to its end has an exit code")
		})
	}
}

// The exactly-once guarantee: after repeated kill -9 under load, the target has every record once and in order.
func TestKilledUnderLoad(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	const rate = 2000
	source := embedded(t)
	target := embedded(t)
	for _, topic := range generatedTopics() {
		require.NoError(t, source.CreateTopic(topic.Name, topic.Partitions, nil))
	}
	copied := func() (sum int64) {
		for _, topic := range generatedTopics() {
			for _, info := range target.PartitionInfos(topic.Name) {
				sum += info.HighWatermark
			}
		}
		return sum
	}
	p := launch(t, source.ListenAddrs()[0], target.ListenAddrs()[0])
	g, err := newGenerator(source.ListenAddrs(), rate)
	require.NoError(t, err)
	t.Cleanup(g.Close)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var load errgroup.Group
	load.Go(func() error { return g.Run(ctx) })

	for range 4 {
		before := copied()
		testkit.AwaitTrue(t, func() bool { return copied() > before+rate*4/5 }, "the mirror does not copy records")
		p.Kill()
		p.Start()
	}
	stop()
	require.NoError(t, load.Wait())

	exits(t, exitOK, "wait --timeout 2m --api", p.API().URL)
	exits(t, exitOK, "verify --topics .* --source", source.ListenAddrs()[0], "--target", target.ListenAddrs()[0])
	require.Equal(t, g.Sent(), copied())
	p.Stop()
}
