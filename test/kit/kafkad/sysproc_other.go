//go:build !linux

package kafkad

import "syscall"

// sysProcAttr puts the child in its own process group, so that Ctrl-C reaches only this process.
func sysProcAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true}
}
