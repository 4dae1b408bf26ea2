package wire

import "syscall"

// setLowWater makes the kernel report the socket as readable only when it has n bytes or is closed (SO_RCVLOWAT).
func setLowWater(socket syscall.RawConn, n int) (err error) {
	if closed := socket.Control(func(fd uintptr) {
		err = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVLOWAT, n)
	}); closed != nil {
		return closed
	}
	return err
}
