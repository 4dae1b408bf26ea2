package testbed

import (
	"context"
	"net"
	"os"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/cli"
	"github.com/causeway-mirror/causeway/internal/ureplicator"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Process is a long-running program. Stop and Kill fail the test if the process has already exited.
type Process struct {
	*simulation.Process

	testbed *Testbed
	log     testkit.Buffer
}

// Start starts a program on a new host, and does not wait for it. The first word of the command line is causeway,
// causeway-controller or causeway-worker. Each request of the process takes simulation.Latency. The process is killed when
// the test ends, and a failed test keeps its log.
func (b *Testbed) Start(hostName string, line ...string) *Process {
	b.t.Helper()
	programs := map[string]simulation.Program{
		"causeway":            cli.Run,
		"causeway-controller": ureplicator.RunController,
		"causeway-worker":     ureplicator.RunWorker,
	}
	require.Contains(b.t, programs, line[0])

	host := b.Network.Host(hostName)
	host.Dial = func(_ context.Context, _, address string) (net.Conn, error) {
		return b.Network.Dial(hostName, address, simulation.DelayResponses)
	}

	p := &Process{testbed: b}
	p.Process = host.StartProgram(programs[line[0]], &p.log, line[1:]...)
	b.t.Cleanup(func() {
		p.Process.Kill()
		p.Wait()
	})
	testkit.KeepLog(b.t, hostName, p.Log) // its cleanup runs first, so the log has no errors from the kill
	return p
}

// Log returns the standard error of the process.
func (p *Process) Log() string { return p.log.String() }

// Running reports whether the process has not exited.
func (p *Process) Running() bool {
	select {
	case <-p.Exited():
		return false
	default:
		return true
	}
}

// Stop sends SIGTERM, and requires the exit code 0.
func (p *Process) Stop() {
	p.testbed.t.Helper()
	p.requireRunning()
	p.Terminate()
	require.Zero(p.testbed.t, p.Wait(), "the exit code after SIGTERM")
}

// Kill is SIGKILL. A killed process still stores its checkpoints as it shuts down, so later processes get a copy of
// Testbed.Dir from before the kill.
func (p *Process) Kill() {
	b := p.testbed
	b.t.Helper()
	synctest.Wait() // no write is in progress
	p.requireRunning()

	copied := b.t.TempDir()
	require.NoError(b.t, os.CopyFS(copied, os.DirFS(b.dir)))
	b.dir = copied
	p.Process.Kill()
}

func (p *Process) requireRunning() {
	p.testbed.t.Helper()
	if !p.Running() {
		p.testbed.t.Fatalf("the process has exited unexpectedly with code %d", p.Wait())
	}
}
