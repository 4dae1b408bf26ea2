package kafkad

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"
)

// stopTimeout is how long a process may take to exit after SIGTERM before it is killed.
const stopTimeout = 2 * time.Minute

// Process is a child process, usually a Java server. It can be stopped and restarted with the same arguments and
// directory.
type Process struct {
	Name string   // used in messages, such as "broker-0" or "zookeeper"
	Dir  string   // the working directory, which must exist; contains out.log, server.log and the server's data
	Args []string // the program and its arguments; see [Install.Command]

	mu      sync.Mutex
	cmd     *exec.Cmd     // guarded by mu; nil before the first start
	done    chan struct{} // guarded by mu; closed when cmd has exited
	running bool          // guarded by mu
	paused  bool          // guarded by mu
}

// Launch starts or restarts the process. It does not wait until the server is ready.
func (p *Process) Launch() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.running {
		return fmt.Errorf("start %s: already running", p.Name)
	}
	out, err := os.OpenFile(filepath.Join(p.Dir, "out.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("open log of %s: %w", p.Name, err)
	}
	defer out.Close() // the child has its own descriptor
	cmd := exec.Command(p.Args[0], p.Args[1:]...)
	cmd.Stdout, cmd.Stderr, cmd.Dir, cmd.SysProcAttr = out, out, p.Dir, sysProcAttr()
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start %s: %w", p.Name, err)
	}
	done := make(chan struct{})
	p.cmd = cmd
	p.done = done
	p.paused = false
	p.running = true
	go func() { // exits with the process; Kill and Stop wait for it
		defer close(done)
		_ = cmd.Wait() // an error is expected, because the process is usually killed
		p.mu.Lock()
		defer p.mu.Unlock()
		p.running = false
	}()
	return nil
}

// Running reports whether the process has started and not exited. A paused process counts as running.
func (p *Process) Running() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.running
}

// Pid returns the process ID of the latest start, or 0 before the first start.
func (p *Process) Pid() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd == nil {
		return 0
	}
	return p.cmd.Process.Pid
}

// ExitCode returns the exit code of the latest run, or -1 if a signal ended it. The process must have exited.
func (p *Process) ExitCode() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.cmd.ProcessState.ExitCode()
}

// Kill sends SIGKILL and waits for the process to exit. It succeeds if the process has already exited.
func (p *Process) Kill() error {
	done, err := p.signal(syscall.SIGKILL)
	if done != nil {
		<-done
	}
	return err
}

// Stop sends SIGTERM and waits for the process to exit. After two minutes, it kills the process and returns an error.
func (p *Process) Stop() error {
	if err := p.Resume(); err != nil {
		return err
	}
	done, err := p.signal(syscall.SIGTERM)
	if done == nil || err != nil {
		return err
	}
	timer := time.NewTimer(stopTimeout)
	defer timer.Stop()
	select {
	case <-done:
		return nil
	case <-timer.C:
		return errors.Join(fmt.Errorf("stop %s: still running %v after SIGTERM", p.Name, stopTimeout), p.Kill())
	}
}

// Pause freezes the process with SIGSTOP. Its connections stay open and its port accepts connections, but it does not
// respond.
func (p *Process) Pause() error {
	_, err := p.signal(syscall.SIGSTOP)
	return err
}

// Resume continues a paused process. It does nothing if the process is not paused.
func (p *Process) Resume() error {
	p.mu.Lock()
	paused := p.paused
	p.mu.Unlock()
	if !paused {
		return nil
	}
	_, err := p.signal(syscall.SIGCONT)
	return err
}

// signal sends sig to the process group. It returns a channel that is closed when the process exits, or nil if the
// process is not running.
func (p *Process) signal(sig syscall.Signal) (<-chan struct{}, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.running {
		return nil, nil
	}
	if err := syscall.Kill(-p.cmd.Process.Pid, sig); err != nil && !errors.Is(err, syscall.ESRCH) {
		return p.done, fmt.Errorf("send %v to %s: %w", sig, p.Name, err)
	}
	switch sig {
	case syscall.SIGSTOP:
		p.paused = true
	case syscall.SIGCONT:
		p.paused = false
	default:
	}
	return p.done, nil
}

// Log returns the process's standard output and server log so far.
func (p *Process) Log() string {
	var b strings.Builder
	for _, name := range []string{"format.log", "out.log", "server.log"} {
		text, err := os.ReadFile(filepath.Join(p.Dir, name))
		if err == nil {
			b.Write(text)
		}
	}
	return b.String()
}

// Tail returns the last lines of Log, under a heading with the process's name.
func (p *Process) Tail() string {
	all := strings.Split(strings.TrimSpace(p.Log()), "\n")
	return fmt.Sprintf("--- %s, last lines of its log ---\n%s", p.Name, strings.Join(all[max(0, len(all)-tailLines):], "\n"))
}
