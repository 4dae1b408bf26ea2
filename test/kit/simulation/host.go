package simulation

import (
	"context"
	"io"
	"net"
	"os"
	"strings"
	"syscall"

	"github.com/causeway-mirror/causeway/internal/cli"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/test/kit/harness"
)

// Host is a machine on a Network.
type Host struct {
	// Dial opens the connections of the host. A test can replace it, to observe them or to add a load balancer.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)

	name    string
	network *Network
}

// Host returns the host with a name.
func (n *Network) Host(name string) Host {
	dial := func(_ context.Context, _, address string) (net.Conn, error) {
		return n.Dial(name, address, func(*Conn) {})
	}
	return Host{Dial: dial, name: name, network: n}
}

// Context returns a context in which Causeway's packages, such as the API client, use this host.
func (h Host) Context(ctx context.Context) context.Context { return h.contextWithHangups(ctx, nil) }

func (h Host) contextWithHangups(ctx context.Context, hangups <-chan os.Signal) context.Context {
	return program.WithHost(ctx, program.Host{
		Dial: h.Dial,
		Listen: func(_ context.Context, _, address string) (net.Listener, error) {
			return h.network.Listen(h.name, address), nil
		},
		Hangups:       func() <-chan os.Signal { return hangups },
		SharesRuntime: true,
	})
}

// Run runs `causeway` with the given arguments, until it exits. The end of the context is a SIGTERM.
func (h Host) Run(ctx context.Context, args ...string) harness.Result {
	var stdout, stderr strings.Builder
	code := cli.Run(h.Context(ctx), args, &stdout, &stderr)
	return harness.Result{Line: append([]string{"causeway"}, args...), Code: code, Stdout: stdout.String(), Stderr: stderr.String()}
}

// Process is a long-running program.
type Process struct {
	host      Host
	terminate context.CancelFunc
	hangups   chan os.Signal
	exited    chan struct{}
	code      int // set before exited is closed
}

// Start starts `causeway` with the given arguments, and writes its standard error to logs. The caller must end the process.
func (h Host) Start(logs io.Writer, args ...string) *Process {
	return h.StartProgram(cli.Run, logs, args...)
}

// Program is the entry point of a program, such as cli.Run. It returns the exit code.
type Program func(ctx context.Context, args []string, stdout, stderr io.Writer) int

// StartProgram is like Start, for any program.
func (h Host) StartProgram(main Program, logs io.Writer, args ...string) *Process {
	ctx, terminate := context.WithCancel(context.Background())
	p := &Process{host: h, terminate: terminate, hangups: make(chan os.Signal, 1), exited: make(chan struct{})}
	go func() {
		defer close(p.exited)
		p.code = main(h.contextWithHangups(ctx, p.hangups), args, io.Discard, logs)
	}()
	return p
}

// Terminate sends SIGTERM. It does not wait.
func (p *Process) Terminate() { p.terminate() }

// Kill cuts the host off for good, and then terminates the process, so that no other host sees its shutdown. A restart
// needs a host with another name. Unlike after SIGKILL, the process can still write files until it has exited.
func (p *Process) Kill() {
	p.host.network.Set(p.host.name, "*", Refused)
	p.terminate()
}

// Hangup sends SIGHUP.
func (p *Process) Hangup() {
	select {
	case p.hangups <- syscall.SIGHUP:
	default: // the operating system also merges pending signals
	}
}

// Exited returns a channel that is closed when the process has exited.
func (p *Process) Exited() <-chan struct{} { return p.exited }

// Wait waits until the process has exited, and returns its exit code.
func (p *Process) Wait() int {
	<-p.exited
	return p.code
}
