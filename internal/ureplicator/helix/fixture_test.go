package helix

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

// shortSession is the session timeout of a client that a test cuts off from ZooKeeper. No other session expires.
const shortSession = 4 * time.Second

// clusters numbers the Helix clusters, because each test creates its own on the shared ZooKeeper.
var clusters atomic.Int32

// fixture is a test's own Helix cluster on the shared ZooKeeper, with a proxy that can inject network failures.
type fixture struct {
	t     *testing.T
	cfg   Config // connects without the proxy
	proxy *kafkatest.Proxy
	admin *Admin
}

// newFixture creates a cluster with auto-join enabled.
func newFixture(t *testing.T) *fixture {
	t.Helper()
	z := kafkatest.SharedZooKeeper(t)
	proxy := z.Proxy()
	r := &fixture{t: t, proxy: proxy, cfg: DefaultConfig()}
	r.cfg.ZooKeeper, r.cfg.Cluster = z.Addr(), Cluster(fmt.Sprintf("%s-%d", strings.ReplaceAll(t.Name(), "/", "-"), clusters.Add(1)))
	r.cfg.SessionTimeout = maxSessionTimeout
	r.admin = NewAdmin(r.open(r.cfg), r.cfg.Cluster)
	require.NoError(t, r.admin.CreateCluster(t.Context(), map[string]string{keyAutoJoin: configTrue}))
	return r
}

// proxied returns a config that connects through the proxy.
func (r *fixture) proxied() Config {
	cfg := r.cfg
	cfg.ZooKeeper = r.proxy.Addr()
	return cfg
}

// open opens a session that is closed when the test ends.
func (r *fixture) open(cfg Config) *Session {
	r.t.Helper()
	s, err := Open(r.t.Context(), cfg, testLog(r.t))
	require.NoError(r.t, err)
	r.t.Cleanup(s.Close)
	return s
}

func (r *fixture) session() *Session { return r.admin.session }

// testLog writes warnings to the test output, and debug messages too in verbose mode.
func testLog(t *testing.T) hclog.Logger {
	t.Helper()
	level := hclog.Warn
	if testing.Verbose() {
		level = hclog.Debug
	}
	return hclog.New(&hclog.LoggerOptions{Name: t.Name(), Level: level, Output: testWriter{t}})
}

type testWriter struct{ t *testing.T }

func (w testWriter) Write(p []byte) (int, error) {
	w.t.Helper()
	if w.t.Context().Err() == nil { // logging after the test has ended would panic
		w.t.Log(strings.TrimSpace(string(p)))
	}
	return len(p), nil
}
