package cutover

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/cli"
	"github.com/causeway-mirror/causeway/internal/ureplicator"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestMain(m *testing.M) { simulation.Main(m) }

// platform runs the programs of a test. It is a simulation, or the operating system.
type platform interface {
	// hostContext returns a context in which program.HostOf is the named host.
	hostContext(host string) context.Context
	freeAddress() string
	// directory holds the files that the programs write. It can change when a program is killed.
	directory() string
	// launch starts a program on a new host. The program is killed when the test ends.
	launch(host string, line ...string) stoppable
	// causeway runs a command to its end.
	causeway(args ...string) harness.Result
}

// stoppable is a running program. Both methods fail the test if the program has exited by itself.
type stoppable interface {
	// Stop sends SIGTERM, and requires the exit code 0.
	Stop()
	Kill()
}

// operator is the host of the commands, and of the test's API requests.
const operator = "operator"

// operatingSystem runs the real programs in real time.
type operatingSystem struct {
	t   *testing.T
	dir string
}

func newOperatingSystem(t *testing.T) operatingSystem {
	t.Helper()
	return operatingSystem{t: t, dir: t.TempDir()}
}

func (o operatingSystem) hostContext(string) context.Context { return o.t.Context() }

func (o operatingSystem) freeAddress() string { return harness.FreeAddress(o.t) }

func (o operatingSystem) directory() string { return o.dir }

func (o operatingSystem) launch(host string, line ...string) stoppable {
	return harness.Start(o.t, host, line...)
}

func (o operatingSystem) causeway(args ...string) harness.Result {
	return harness.Run(o.t, append([]string{"causeway"}, args...)...)
}

// simulated runs the programs in the test's process. Use it only within simulation.Test.
type simulated struct {
	t       *testing.T
	network *simulation.Network
	dir     string
	ports   int
}

func newSimulated(t *testing.T) *simulated {
	t.Helper()
	s := &simulated{t: t, network: simulation.NewNetwork(), dir: t.TempDir()}
	t.Cleanup(func() { s.network.Reset("*") })
	return s
}

func (s *simulated) hostContext(host string) context.Context {
	return s.network.Host(host).Context(s.t.Context())
}

func (s *simulated) freeAddress() string {
	s.ports++
	return fmt.Sprint("127.0.0.1:", 10_000+s.ports)
}

func (s *simulated) directory() string { return s.dir }

func (s *simulated) launch(name string, line ...string) stoppable {
	host := s.network.Host(name)
	host.Dial = func(_ context.Context, _, address string) (net.Conn, error) {
		_, port, _ := net.SplitHostPort(address) // every host name has the one IP address of freeAddress
		return s.network.Dial(name, "127.0.0.1:"+port, simulation.DelayResponses)
	}
	programs := map[string]simulation.Program{
		"causeway":            cli.Run,
		"causeway-controller": ureplicator.RunController,
		"causeway-worker":     ureplicator.RunWorker,
	}

	var logs strings.Builder
	testkit.KeepLog(s.t, name, logs.String)
	started := host.StartProgram(programs[line[0]], &logs, line[1:]...)
	s.t.Cleanup(func() {
		started.Kill()
		started.Wait()
	})
	return simulatedProcess{on: s, process: started}
}

func (s *simulated) causeway(args ...string) harness.Result {
	ctx, cancel := context.WithTimeout(s.t.Context(), testkit.Timeout)
	defer cancel()
	result := s.network.Host(operator).Run(ctx, args...)
	require.NoError(s.t, ctx.Err(), "%s", result)
	return result
}

type simulatedProcess struct {
	on      *simulated
	process *simulation.Process
}

func (p simulatedProcess) Stop() {
	p.requireRunning()
	p.process.Terminate()
	require.Zero(p.on.t, p.process.Wait(), "the exit code after SIGTERM")
}

// Kill gives later processes a copy of the files, because the killed process still stores its checkpoints as it shuts down.
func (p simulatedProcess) Kill() {
	synctest.Wait() // no write is in progress
	p.requireRunning()
	copied := p.on.t.TempDir()
	require.NoError(p.on.t, os.CopyFS(copied, os.DirFS(p.on.dir)))
	p.on.dir = copied
	p.process.Kill()
}

func (p simulatedProcess) requireRunning() {
	select {
	case <-p.process.Exited():
		p.on.t.Fatalf("the process has exited unexpectedly with code %d", p.process.Wait())
	default:
	}
}
