package program

import (
	"context"
	"net"
	"os"
	"os/signal"
	"syscall"
)

// Host is the network and the signals of a process. The lifecycle test replaces it, to run several processes in one.
type Host struct {
	Dial   func(ctx context.Context, network, address string) (net.Conn, error)
	Listen func(ctx context.Context, network, address string) (net.Listener, error)
	// Hangups returns a channel that receives SIGHUP, which then no longer terminates the process. That lasts until the
	// process exits, because a SIGHUP during the shutdown must not kill the process.
	Hangups func() <-chan os.Signal
	// SharesRuntime is true if other processes use the same Go runtime. The small memory limit of a gateway must then not
	// apply to that runtime, or garbage collection would stall all of them.
	SharesRuntime bool
}

type hostKey struct{}

// WithHost returns a context for a process that runs on the given host.
func WithHost(ctx context.Context, h Host) context.Context {
	return context.WithValue(ctx, hostKey{}, h)
}

// HostOf returns the host that WithHost has set, or else the operating system.
func HostOf(ctx context.Context) Host {
	if h, ok := ctx.Value(hostKey{}).(Host); ok {
		return h
	}
	return Host{Dial: new(net.Dialer).DialContext, Listen: new(net.ListenConfig).Listen, Hangups: hangups}
}

func hangups() <-chan os.Signal {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGHUP)
	return signals
}
