package javahelix

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/causeway-mirror/causeway/test/kit/kafkad"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Peer is one Java process that runs Helix. Kill, Stop, Pause, Resume and Log act on that process. It cannot be
// restarted.
type Peer struct {
	*kafkad.Process

	conn net.Conn
	done chan struct{} // closed when the connection has ended

	mu          sync.Mutex
	requests    int                      // guarded by mu; number of requests sent
	waiting     map[string]chan response // pending requests by ID, each with a channel for its response; guarded by mu
	transitions []Transition             // guarded by mu; in the order received
}

// response is the result of a request: either fields or an error.
type response struct {
	fields []string
	err    error
}

// Phases of a transition.
const (
	Begun  = "begin"
	Ended  = "end"
	Failed = "failed"
	Reset  = "reset" // the session ended, so the replica is OFFLINE without a transition
)

// Transition is one call of a participant's state model.
type Transition struct {
	Phase                                            string
	Cluster, Instance, Resource, Partition, From, To string
	At                                               time.Time // when the test received the report
}

// Start starts a process of the given release and kills it when the test ends. The process connects to the ZooKeeper at
// addr with the given session timeout.
func Start(t testing.TB, version, addr string, session time.Duration) *Peer {
	t.Helper()
	Require(t)
	p, err := open(t.Context(), t.TempDir(), version, addr, session)
	if err != nil {
		t.Fatal(err)
	}
	testkit.KeepLog(t, p.Name, p.Log)
	t.Cleanup(func() {
		if err := p.Close(); err != nil {
			t.Error(err)
		}
	})
	return p
}

// open starts a process whose working directory is dir.
func open(ctx context.Context, dir, version, addr string, session time.Duration) (*Peer, error) {
	var lc net.ListenConfig
	listener, err := lc.Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("listen for helix peer: %w", err)
	}
	defer listener.Close() // only one connection is needed
	args, err := command(version, session)
	if err != nil {
		return nil, err
	}
	_, port, err := net.SplitHostPort(listener.Addr().String())
	if err != nil {
		return nil, err
	}
	p := &Peer{
		Process: &kafkad.Process{Name: "helix-" + version, Dir: dir, Args: append(args, "Peer", port, addr)},
		done:    make(chan struct{}), waiting: map[string]chan response{},
	}
	if err := p.Launch(); err != nil {
		return nil, err
	}
	if p.conn, err = accept(ctx, listener); err != nil {
		return nil, errors.Join(fmt.Errorf("wait for helix peer: %w\n%s", err, p.Tail()), p.Kill())
	}
	go p.read() // the goroutine exits when the connection closes, and Close waits for that
	return p, nil
}

// command returns the command line. A small heap and the C1 compiler let several JVMs share two cores.
func command(version string, session time.Duration) ([]string, error) {
	java, err := kafkatest.JDK("java")
	if err != nil {
		return nil, fmt.Errorf("find java: %w", err)
	}
	libs, err := Libs(version)
	if err != nil {
		return nil, err
	}
	peer, err := classes(version)
	if err != nil {
		return nil, err
	}
	return []string{
		java, "-Xmx384m", "-Xms64m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xshare:auto", "-XX:-UsePerfData",
		"-Dzk.session.timeout=" + strconv.FormatInt(session.Milliseconds(), 10),
		"-cp", peer + string(os.PathListSeparator) + filepath.Join(libs, "*"),
	}, nil
}

func accept(ctx context.Context, listener net.Listener) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, testkit.Timeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = listener.Close() })() // Accept does not take a context
	return listener.Accept()
}

// Close kills the process and waits until the reader goroutine has exited.
func (p *Peer) Close() error {
	err := p.Kill()
	_ = p.conn.Close() // the process has already exited
	<-p.done
	return err
}

// Call sends a request (see java/Peer.java) and waits for the response.
func (p *Peer) Call(ctx context.Context, verb string, args ...string) ([]string, error) {
	reply := make(chan response, 1)
	p.mu.Lock()
	p.requests++
	id := strconv.Itoa(p.requests)
	p.waiting[id] = reply
	_, err := io.WriteString(p.conn, strings.Join(append([]string{id, verb}, args...), "\t")+"\n")
	p.mu.Unlock()
	if err != nil {
		return nil, fmt.Errorf("send request to helix peer: %w", err)
	}
	select {
	case a := <-reply:
		return a.fields, a.err
	case <-p.done:
		return nil, fmt.Errorf("helix peer exited before responding to %s", verb)
	case <-ctx.Done():
		return nil, fmt.Errorf("helix peer did not respond to %s: %w", verb, context.Cause(ctx))
	}
}

// must sends a request and fails the test on error.
func (p *Peer) must(t testing.TB, verb string, args ...string) []string {
	t.Helper()
	fields, err := p.Call(t.Context(), verb, args...)
	if err != nil {
		t.Fatal(err)
	}
	return fields
}

// read processes lines until the connection closes.
func (p *Peer) read() {
	defer close(p.done)
	lines := bufio.NewReader(p.conn)
	for {
		line, err := lines.ReadString('\n')
		if err != nil { // the process exited or Close was called
			return
		}
		fields := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		if fields[0] == "*" {
			p.handleTransition(fields[1], fields[2:])
			continue
		}
		p.handleResponse(fields[0], fields[1], fields[2:])
	}
}

func (p *Peer) handleTransition(phase string, f []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.transitions = append(p.transitions, Transition{
		Phase: phase, Cluster: f[0], Instance: f[1], Resource: f[2], Partition: f[3], From: f[4], To: f[5], At: time.Now(),
	})
}

func (p *Peer) handleResponse(id, status string, fields []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	a := response{fields: fields}
	if status != "ok" {
		a = response{err: errors.New(strings.Join(fields, " "))}
	}
	p.waiting[id] <- a
	delete(p.waiting, id)
}
