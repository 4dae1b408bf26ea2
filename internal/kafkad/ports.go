package kafkad

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
)

// ListenFree listens on a free loopback port below the kernel's ephemeral port range. A killed server can therefore
// restart on the same port, because no outgoing connection takes the port in the meantime.
func ListenFree() (net.Listener, error) {
	const low, high = 15000, 32000
	var errs error
	for range 50 {
		port := low + rand.IntN(high-low)
		l, err := net.Listen("tcp", Loopback(port)) //nolint:noctx // listening on loopback does not block
		if err == nil {
			return l, nil
		}
		errs = errors.Join(errs, err)
	}
	return nil, fmt.Errorf("find free port: %w", errs)
}

// FreePorts returns n different ports that were free a moment ago.
func FreePorts(n int) ([]int, error) {
	held := make([]net.Listener, 0, n) // keep the listeners open until the function returns, so that the ports are distinct
	defer func() {
		for _, l := range held {
			_ = l.Close()
		}
	}()
	ports := make([]int, 0, n)
	for range n {
		l, err := ListenFree()
		if err != nil {
			return nil, err
		}
		held = append(held, l)
		ports = append(ports, PortOf(l.Addr()))
	}
	return ports, nil
}

// PortOf returns the port of a TCP address, or 0 for any other address.
func PortOf(a net.Addr) int {
	if tcp, ok := a.(*net.TCPAddr); ok {
		return tcp.Port
	}
	return 0
}

// Loopback returns 127.0.0.1:port.
func Loopback(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }
