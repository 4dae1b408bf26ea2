package kafkad

import "syscall"

// sysProcAttr puts the child in its own process group, so that Ctrl-C reaches only this process, which then stops the
// children in order. It also makes the kernel kill the child if this process dies first.
func sysProcAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
