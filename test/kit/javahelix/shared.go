package javahelix

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// sharedSession is the ZooKeeper session timeout of the shared Java processes. They are never killed, so the timeout
// only needs to be long enough for a busy machine.
const sharedSession = time.Minute

// shared holds the processes that all tests of this binary use. It is global so that TestMain can stop them.
var shared registry //nolint:gochecknoglobals // see above

type registry struct {
	mu    sync.Mutex
	peers map[string]*Peer // guarded by mu; by release
	root  []string         // guarded by mu; directories of the processes
}

// Shared returns a process of the given release that all tests of the binary share. It starts on the first call and
// uses kafkatest.SharedZooKeeper. A test must not stop or pause it, and must use its own cluster.
func Shared(t testing.TB, version string) *Peer {
	t.Helper()
	Require(t)
	p, err := shared.get(version, kafkatest.SharedZooKeeper(t).Addr())
	if err != nil {
		t.Fatal(err)
	}
	testkit.KeepLog(t, p.Name, p.Log)
	return p
}

func (r *registry) get(version, addr string) (*Peer, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p := r.peers[version]; p != nil {
		return p, nil
	}
	dir, err := os.MkdirTemp("", "causeway-helix-")
	if err != nil {
		return nil, fmt.Errorf("create directory of helix peer: %w", err)
	}
	r.root = append(r.root, dir)
	p, err := open(context.Background(), dir, version, addr, sharedSession) // the process outlives the test that starts it
	if err != nil {
		return nil, err
	}
	if r.peers == nil {
		r.peers = map[string]*Peer{}
	}
	r.peers[version] = p
	return p, nil
}

func (r *registry) close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	var err error
	for _, p := range r.peers {
		err = errors.Join(err, p.Close())
	}
	for _, dir := range r.root {
		err = errors.Join(err, os.RemoveAll(dir))
	}
	r.peers, r.root = nil, nil
	return err
}

// WithCleanup wraps m so that the shared processes stop before their ZooKeeper does. Use it in TestMain:
// kafkatest.Main(javahelix.WithCleanup(m)).
func WithCleanup(m testkit.Runner) testkit.Runner { return ending{m} }

type ending struct{ m testkit.Runner }

// Run runs the tests and returns their exit code.
func (e ending) Run() int {
	code := e.m.Run()
	if err := shared.close(); err != nil {
		fmt.Fprintln(os.Stderr, "stop shared helix peers:", err)
		code = max(code, 1)
	}
	return code
}
