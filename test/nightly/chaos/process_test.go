package chaos_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// actor is a Causeway process with a fixed port.
type actor struct {
	*harness.Process

	api  harness.API
	link *kafkatest.Proxy // the process's own proxy to ZooKeeper; nil on the Kafka backend
	peak int              // peak resident memory in bytes, across restarts
}

// newActor prepares a worker or controller on the ZooKeeper backend. The function "file" builds the process's
// configuration from a ZooKeeper address and a listen address.
func newActor(t *testing.T, program, id, zookeeper string, file func(zookeeper, listen string) string) *actor {
	t.Helper()
	link, err := kafkatest.NewProxy(zookeeper)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, link.Close()) })
	a := newProcess(t, id, func(listen string) string { return file(link.Addr(), listen) }, program)
	a.link = link
	return a
}

// newProcess prepares a process. With the flag -artifacts, its directory and its log outlive the test.
func newProcess(t *testing.T, id string, file func(listen string) string, line ...string) *actor {
	t.Helper()
	dir := filepath.Join(t.ArtifactDir(), id)
	require.NoError(t, os.MkdirAll(dir, 0o750))
	listen := harness.FreeAddress(t)
	a := &actor{Process: harness.NewProcess(t, id, line...), api: harness.NewAPI(t, listen)}
	a.Dir = dir
	a.Configure(file(listen))
	return a
}

// sample requires that the process is running, and records its peak memory.
func (a *actor) sample() {
	a.RequireRunning()
	a.peak = max(a.peak, a.PeakMemory())
}

// awaitNoLag waits until the process reports no lag for the route and topic in query. One request waits for almost all
// of testkit.Timeout, because a new request would wait for newer log end offsets. While the producers are running, short
// requests would all fail if the brokers need longer for a record than one request waits.
func (a *actor) awaitNoLag(query string) {
	a.api.Body(fmt.Sprintf("/api/v1/wait?lag=0&timeout=%s&%s", testkit.Timeout-10*time.Second, query))
}
