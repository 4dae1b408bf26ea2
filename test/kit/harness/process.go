package harness

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/kafkad"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Process is a long-running program, which a test can restart in the same directory. Stop, Kill, Pause and Signal
// fail the test if the process has already exited. Use Command or AwaitExit for a program that exits by itself.
type Process struct {
	Name string   // appears in messages
	Dir  string   // the working directory
	Args []string // the command line; a change applies from the next start

	t       testing.TB
	child   *kafkad.Process
	earlier int // the length of the log before the last start
}

// NewProcess prepares a process in a new directory. The first word of the command line is resolved as in Command. The
// process is killed when the test ends.
func NewProcess(t testing.TB, name string, line ...string) *Process {
	t.Helper()
	p := &Process{Name: name, Dir: t.TempDir(), Args: line, t: t, child: &kafkad.Process{Name: name}}
	testkit.KeepLog(t, name, p.child.Log)
	t.Cleanup(p.KillIfRunning)
	return p
}

// Start prepares a process and starts it.
func Start(t testing.TB, name string, line ...string) *Process {
	t.Helper()
	p := NewProcess(t, name, line...)
	p.Start()
	return p
}

// WriteFile writes a file to the working directory of the process, and returns its path.
func (p *Process) WriteFile(name, text string) string {
	p.t.Helper()
	path := filepath.Join(p.Dir, name)
	require.NoError(p.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// Configure writes the file causeway.yaml, and adds the flag --config to the command line if it is missing.
func (p *Process) Configure(text string) {
	p.t.Helper()
	path := p.WriteFile("causeway.yaml", text)
	if !slices.Contains(p.Args, "--config") {
		p.Args = append(p.Args, "--config", path)
	}
}

// Start starts or restarts the process, with more arguments for this run only. It does not wait until the process is
// ready.
func (p *Process) Start(more ...string) {
	p.t.Helper()
	p.child.Dir = p.Dir
	p.child.Args = slices.Concat([]string{resolve(p.t, p.Args[0])}, p.Args[1:], more)
	p.earlier = len(p.child.Log())
	require.NoError(p.t, p.child.Launch())
}

// Stop sends SIGTERM, and requires that the process exits with code 0. A process that has just started cannot handle the
// signal yet, so wait for its API or its output first.
func (p *Process) Stop() {
	p.t.Helper()
	p.RequireRunning()
	require.NoError(p.t, p.child.Stop())
	require.Zero(p.t, p.child.ExitCode(), "exit code of %s after SIGTERM", p.Name)
}

// StopAtEnd requires that the process has exited with code 0 when the test ends. It stops a process that is still running.
func (p *Process) StopAtEnd() {
	p.t.Cleanup(func() {
		require.NoError(p.t, p.child.Stop())
		require.Zero(p.t, p.child.ExitCode(), "exit code of %s", p.Name)
	})
}

// Kill sends SIGKILL, and waits until the process has exited.
func (p *Process) Kill() {
	p.t.Helper()
	p.RequireRunning()
	p.KillIfRunning()
}

// KillIfRunning is like Kill, for a process that may have exited.
func (p *Process) KillIfRunning() {
	p.t.Helper()
	require.NoError(p.t, p.child.Kill())
}

// Pause freezes the process with SIGSTOP. Its connections stay open.
func (p *Process) Pause() {
	p.t.Helper()
	p.RequireRunning()
	require.NoError(p.t, p.child.Pause())
}

// Resume continues a paused process.
func (p *Process) Resume() {
	p.t.Helper()
	require.NoError(p.t, p.child.Resume())
}

// Signal sends a signal, and does not wait for its effect.
func (p *Process) Signal(signal syscall.Signal) {
	p.t.Helper()
	p.RequireRunning()
	require.NoError(p.t, syscall.Kill(p.Pid(), signal))
}

// AwaitExit waits until the process has exited by itself, and returns its exit code.
func (p *Process) AwaitExit() int {
	p.t.Helper()
	testkit.AwaitTrue(p.t, func() bool { return !p.Running() }, "%s has not exited", p.Name)
	return p.child.ExitCode()
}

// Running reports whether the process has started and not exited. A paused process counts as running.
func (p *Process) Running() bool { return p.child.Running() }

// RequireRunning fails the test if the process has exited.
func (p *Process) RequireRunning() {
	p.t.Helper()
	require.True(p.t, p.Running(), "%s has exited unexpectedly", p.Name)
}

// Pid returns the process ID of the last start.
func (p *Process) Pid() int { return p.child.Pid() }

// PeakMemory returns the peak resident memory since the last start in bytes, without the pages of the program file
// (VmHWM and RssFile in proc(5)). The Go runtime does not count those pages, and the kernel can reclaim them.
func (p *Process) PeakMemory() int {
	p.t.Helper()
	return PeakMemoryOf(p.t, p.Pid())
}

// PeakMemoryOf is like Process.PeakMemory, for any running process.
func PeakMemoryOf(t testing.TB, pid int) int {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	require.NoError(t, err)
	size := func(field string) int {
		found := regexp.MustCompile(`(?m)^` + field + `:\s+(\d+) kB$`).FindSubmatch(status)
		require.NotNil(t, found, string(status))
		kilobytes, err := strconv.Atoi(string(found[1]))
		require.NoError(t, err)
		return kilobytes << 10
	}
	return size("VmHWM") - size("RssFile")
}

// Log returns the output of the process since its last start.
func (p *Process) Log() string { return p.child.Log()[p.earlier:] }

// AwaitLog waits until Log contains the text.
func (p *Process) AwaitLog(text string) {
	p.t.Helper()
	testkit.AwaitTrue(p.t, func() bool { return strings.Contains(p.Log(), text) }, "%s has not logged %q", p.Name, text)
}

// API waits until the process has logged the address of its API, and returns a client for it. A process that listens on
// port 0 has another address after each start.
func (p *Process) API() API {
	p.t.Helper()
	logged := regexp.MustCompile(`(?:api=|UI at |API and UI +)(https?://\S+:[0-9]+)`)
	var found []string
	testkit.Await(p.t, func() error {
		found = logged.FindStringSubmatch(p.Log())
		if found != nil {
			return nil
		}
		p.RequireRunning()
		return errors.New(p.Name + " has not logged the address of its API")
	})
	return NewAPI(p.t, found[1])
}

// FreeAddress returns a loopback address, as HOST:PORT, that no other test uses.
func FreeAddress(t testing.TB) string {
	t.Helper()
	ports, err := kafkad.FreePorts(1)
	require.NoError(t, err)
	return kafkad.Loopback(ports[0])
}
