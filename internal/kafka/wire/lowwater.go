package wire

import (
	"io"
	"net"
	"syscall"
)

const (
	// minLowWater is the number of missing bytes from which waiting for all of them saves more than it costs.
	minLowWater = 1 << 10
	// maxLowWater stays well below the smallest usual receive buffer, which must be able to hold that many bytes.
	maxLowWater = 32 << 10
)

// plainSocket returns the socket of a plain TCP connection, or nil. A TLS connection has its own buffer, so the number
// of bytes that are missing from its socket is unknown.
func plainSocket(nc net.Conn) syscall.RawConn {
	tcp, ok := nc.(syscall.Conn)
	if !ok {
		return nil
	}
	socket, _ := tcp.SyscallConn() // nil if the connection is closed
	return socket
}

// fill reads exactly len(buf) bytes, like io.ReadFull. A broker writes a Fetch response with two system calls per
// partition, and each write would wake the reader. For a small response, fill therefore asks the kernel to wake it only
// when the missing bytes have arrived.
func (c *Conn) fill(buf []byte) error {
	raised := false
	for missing := len(buf) - c.in.Buffered(); c.socket != nil &&
		missing >= minLowWater; missing = len(buf) - c.in.Buffered() {
		if missing > maxLowWater {
			break
		}
		if c.in.Buffered() == 0 { // this read goes to the socket
			if setLowWater(c.socket, missing) != nil {
				break
			}
			raised = true
		}
		n, err := c.in.Read(buf)
		if err != nil {
			return err
		}
		buf = buf[n:]
	}

	if raised { // the next response may be shorter
		if err := setLowWater(c.socket, 1); err != nil {
			return err
		}
	}
	_, err := io.ReadFull(c.in, buf)
	return err
}
