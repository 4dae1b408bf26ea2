package kafkatest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// serversVariable is the environment variable that passes the servers started by StartShared to test binaries.
const serversVariable = "CAUSEWAY_SHARED_SERVERS"

// zooKeeperKey names the shared ZooKeeper in the registry. A broker's key is its Kafka version.
const zooKeeperKey = "zookeeper"

// shared holds the servers that all tests of this process use. It is global because TestMain stops the servers and has
// no other way to share state with the tests.
var shared registry //nolint:gochecknoglobals // see above

// server holds the location of a shared server, which another process may have started.
type server struct {
	Port          int
	ZooKeeperPort int    // port of the broker's own ZooKeeper; 0 with KRaft
	Dir           string // contains the server's logs
}

type registry struct {
	mu      sync.Mutex
	servers map[string]func() (server, error) // guarded by mu; each function starts its server at most once
	stops   []func() error                    // guarded by mu; functions that stop the servers that this process started
}

// Shared returns a one-broker cluster of the given Kafka version. Under `make test` all packages share the broker; in a
// plain `go test` it starts at the first call and stops in Main. A test must not reconfigure the broker and cannot stop
// it. A test must use topics and groups that no other test of the module uses (see Name), and its topic patterns must
// match only those topics.
//
// Each call gets its own proxy (ProxyBootstrap, Broker(0).Proxy()), so network faults affect no other test.
func Shared(t testing.TB, version string) *Cluster {
	t.Helper()
	s := useShared(t, version)
	c := &Cluster{opts: Options{Version: version, Brokers: 1}}
	b := &Broker{cluster: c, port: s.Port}
	b.proxy = testProxy(t, b.Addr())
	b.proxy.AdvertiseInsteadOf(s.Port)
	c.brokers = []*Broker{b}
	if s.ZooKeeperPort != 0 {
		c.zk = &ZooKeeper{port: s.ZooKeeperPort}
	}
	return c
}

// SharedZooKeeper returns a ZooKeeper server that tests share in the same way as the broker that Shared returns. A test
// cannot stop the server, and must use its own chroot or its own znode names. Each call gets its own Proxy.
func SharedZooKeeper(t testing.TB) *ZooKeeper {
	t.Helper()
	z := &ZooKeeper{port: useShared(t, zooKeeperKey).Port}
	z.proxy = testProxy(t, z.Addr())
	return z
}

// Name returns a name for a topic, group or Helix cluster that no other test uses. It consists of the test's name, the
// process ID and the suffix, and contains only lower-case letters, digits and hyphens besides the suffix.
func Name(t testing.TB, suffix string) string {
	t.Helper()
	name := regexp.MustCompile(`[^a-z0-9]+`).ReplaceAllString(strings.ToLower(strings.TrimPrefix(t.Name(), "Test")), "-")
	return fmt.Sprintf("%s-%d-%s", name, os.Getpid(), suffix)
}

func useShared(t testing.TB, key string) server {
	t.Helper()
	Require(t)
	s, err := shared.get(key)
	if err != nil {
		t.Fatal(err)
	}
	testkit.KeepLog(t, "shared "+key, (&process{Dir: s.Dir}).Log)
	return s
}

func testProxy(t testing.TB, target string) *Proxy {
	t.Helper()
	p, err := NewProxy(target)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close() }) // never fails
	return p
}

// StartShared starts the servers that most packages use: Kafka3, Kafka4 and ZooKeeper. It returns the environment entry
// (NAME=value) that makes Shared and SharedZooKeeper use them in child processes. Call StopShared even after an error.
func StartShared() (string, error) {
	keys := []string{Kafka3, Kafka4, zooKeeperKey}
	var wg sync.WaitGroup
	for _, key := range keys {
		wg.Go(func() { _, _ = shared.get(key) }) // the result is collected below
	}
	wg.Wait()
	servers := map[string]server{}
	for _, key := range keys {
		s, err := shared.get(key)
		if err != nil {
			return "", err
		}
		servers[key] = s
	}
	text, err := json.Marshal(servers)
	return serversVariable + "=" + string(text), err
}

// StopShared stops the shared servers that this process started and removes their data.
func StopShared() error {
	shared.mu.Lock()
	defer shared.mu.Unlock()
	var err error
	for _, stop := range shared.stops {
		err = errors.Join(err, stop())
	}
	shared.servers, shared.stops = nil, nil
	return err
}

func (r *registry) get(key string) (server, error) {
	if text := os.Getenv(serversVariable); text != "" {
		var inherited map[string]server
		if err := json.Unmarshal([]byte(text), &inherited); err != nil {
			return server{}, fmt.Errorf("parse %s: %w", serversVariable, err)
		}
		if s, ok := inherited[key]; ok {
			return s, nil
		}
	}
	r.mu.Lock()
	if r.servers == nil {
		r.servers = map[string]func() (server, error){}
	}
	if r.servers[key] == nil {
		r.servers[key] = sync.OnceValues(func() (server, error) { return r.start(key) })
	}
	start := r.servers[key]
	r.mu.Unlock()
	return start()
}

func (r *registry) start(key string) (server, error) {
	ctx := context.Background() // the server outlives the test that starts it
	if key == zooKeeperKey {
		root, err := newClusterDir()
		if err != nil {
			return server{}, err
		}
		z, err := OpenZooKeeper(ctx, root)
		if err != nil {
			return server{}, errors.Join(err, os.RemoveAll(root))
		}
		r.onStop(func() error { return errors.Join(z.close(), os.RemoveAll(root)) })
		return server{Port: z.port, Dir: z.Dir}, nil
	}
	c, err := Open(ctx, Options{Version: key, Heap: "1g", LongSessions: true, Config: map[string]string{
		// Extra threads keep one test's slow requests from delaying the requests of other tests.
		"num.network.threads": "4",
		"num.io.threads":      "8",
	}})
	if err != nil {
		return server{}, err
	}
	r.onStop(c.Close)
	s := server{Port: c.brokers[0].port, Dir: c.brokers[0].Dir}
	if c.zk != nil {
		s.ZooKeeperPort = c.zk.port
	}
	return s, nil
}

func (r *registry) onStop(stop func() error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stops = append(r.stops, stop)
}

// Main must be called from TestMain in packages that use Shared or SharedZooKeeper. It runs the tests and then stops
// the shared servers that this process started. It fails if any goroutine has leaked.
func Main(m testkit.Runner) { testkit.Main(endShared{m}) }

// MainIsolated is Main for a package whose tests cannot choose their topic names, such as those that run documented
// commands. Its tests share servers with each other, but not with other packages.
func MainIsolated(m testkit.Runner) {
	_ = os.Unsetenv(serversVariable) // fails only on Windows
	Main(m)
}

// endShared runs tests and stops the shared servers before the check for leaked goroutines.
type endShared struct{ m testkit.Runner }

// Run runs the tests and returns their exit code.
func (e endShared) Run() int {
	code := e.m.Run()
	if err := StopShared(); err != nil {
		fmt.Fprintln(os.Stderr, "stop shared servers:", err)
		code = max(code, 1)
	}
	return code
}
