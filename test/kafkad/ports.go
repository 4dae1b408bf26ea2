package kafkad

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"syscall"
)

// ListenFree listens on a free loopback port below the kernel's ephemeral port range. A killed server can therefore
// restart on the same port, because no outgoing connection takes the port in the meantime.
func ListenFree() (net.Listener, error) {
	const low, high = 15000, 32000
	var errs error
	for range 50 {
		l, err := listenReserved(low + rand.IntN(high-low))
		if err == nil {
			return l, nil
		}
		errs = errors.Join(errs, err)
	}
	return nil, fmt.Errorf("find free port: %w", errs)
}

func listenReserved(port int) (net.Listener, error) {
	if err := reserve(port); err != nil {
		return nil, err
	}
	return net.Listen("tcp", Loopback(port))
}

// reserve keeps ListenFree, in this and every other process, from choosing a port again until this process exits. A
// broker needs seconds to bind its ports. If another test took one of them in the meantime, the broker's clients would
// talk to the wrong server. The reservation is a UDP socket with the same port number, which does not conflict with TCP.
func reserve(port int) error {
	syscall.ForkLock.RLock() // child processes must not inherit the socket
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_DGRAM, 0)
	if err == nil {
		syscall.CloseOnExec(fd)
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return fmt.Errorf("reserve port %d: %w", port, err)
	}
	if err := syscall.Bind(fd, &syscall.SockaddrInet4{Port: port, Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		return errors.Join(fmt.Errorf("reserve port %d: %w", port, err), syscall.Close(fd))
	}
	return nil
}

// FreePorts returns n different free ports. No other call of FreePorts or ListenFree returns them while this process
// runs.
func FreePorts(n int) ([]int, error) {
	ports := make([]int, 0, n)
	for range n {
		l, err := ListenFree()
		if err != nil {
			return nil, err
		}
		ports = append(ports, PortOf(l.Addr()))
		if err := l.Close(); err != nil {
			return nil, fmt.Errorf("release port: %w", err)
		}
	}
	return ports, nil
}

// FreeRange is like FreePorts for n consecutive ports. It returns the first port.
func FreeRange(n int) (int, error) {
	for {
		first, err := FreePorts(1)
		if err != nil {
			return 0, err
		}
		for i := 1; i < n && err == nil; i++ {
			var l net.Listener
			if l, err = listenReserved(first[0] + i); err == nil {
				err = l.Close()
			}
		}
		if err == nil {
			return first[0], nil
		}
	}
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
