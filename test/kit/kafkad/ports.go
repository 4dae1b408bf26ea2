package kafkad

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"syscall"
)

// ListenFree listens on a port from FreePorts.
func ListenFree() (net.Listener, error) {
	port, err := FreeRange(1)
	if err != nil {
		return nil, err
	}
	return net.Listen("tcp", Loopback(port))
}

// FreePorts returns n different free loopback ports. No other call returns them while this process runs.
//
// The ports are below the kernel's ephemeral port range. A killed server can therefore restart on the same port, because no
// outgoing connection takes the port in the meantime.
func FreePorts(n int) ([]int, error) {
	ports := make([]int, 0, n)
	for range n {
		port, err := FreeRange(1)
		if err != nil {
			return nil, err
		}
		ports = append(ports, port)
	}
	return ports, nil
}

// FreeRange is like FreePorts for n consecutive ports. It returns the first port.
func FreeRange(n int) (int, error) {
	const low, high = 15000, 32000
	var err error
	for range 1000 {
		first := low + rand.IntN(high-low-n)
		err = reserve(first)
		for i := 1; i < n && err == nil; i++ {
			err = reserve(first + i)
		}
		if err == nil {
			return first, nil
		}
	}
	return 0, fmt.Errorf("find %d consecutive free ports: %w", n, err)
}

// reserve keeps FreeRange, in this and every other process, from choosing a port again until this process exits. A
// broker needs seconds to bind its ports. If another test took one of them in the meantime, the broker's clients would
// talk to the wrong server. The reservation is a UDP socket with the same port number, which does not conflict with TCP.
func reserve(port int) error {
	syscall.ForkLock.RLock() // child processes must not keep the sockets
	defer syscall.ForkLock.RUnlock()
	if _, err := bind(syscall.SOCK_DGRAM, port); err != nil {
		return err
	}
	probe, err := bind(syscall.SOCK_STREAM, port)
	if err != nil {
		return err
	}
	return syscall.Close(probe)
}

// bind returns a socket on a loopback port. The caller holds syscall.ForkLock.
func bind(socketType, port int) (fd int, err error) {
	fd, err = syscall.Socket(syscall.AF_INET, socketType, 0)
	if err != nil {
		return 0, fmt.Errorf("reserve port %d: %w", port, err)
	}
	syscall.CloseOnExec(fd)
	if socketType == syscall.SOCK_STREAM {
		// A child process has a copy of every socket between fork and exec. With this option, and without a call of listen,
		// that copy does not keep the port in use. ForkLock is not enough, because the os package forks once without it.
		err = syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
	}
	if err == nil {
		err = syscall.Bind(fd, &syscall.SockaddrInet4{Port: port, Addr: [4]byte{127, 0, 0, 1}})
	}
	if err != nil {
		return 0, errors.Join(fmt.Errorf("reserve port %d: %w", port, err), syscall.Close(fd))
	}
	return fd, nil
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
