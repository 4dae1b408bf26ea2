package chaos_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kafkad"
	"github.com/causeway-mirror/causeway/test/kafkatest"
)

// actor is a Causeway process with a fixed port.
type actor struct {
	*kafkatest.Program

	id   string
	base string           // base URL of the API
	link *kafkatest.Proxy // the process's own proxy to ZooKeeper; nil on the Kafka backend

	mu   sync.Mutex
	peak int // guarded by mu; peak resident memory in bytes, across restarts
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

// newProcess prepares a program with its arguments. The process is killed when the test ends.
func newProcess(t *testing.T, id string, file func(listen string) string, program string, args ...string) *actor {
	t.Helper()
	ports, err := kafkad.FreePorts(1)
	require.NoError(t, err)
	dir := filepath.Join(t.ArtifactDir(), id)
	require.NoError(t, os.MkdirAll(dir, 0o750))
	path := filepath.Join(dir, "causeway.yaml")
	listen := kafkad.Loopback(ports[0])
	require.NoError(t, os.WriteFile(path, []byte(file(listen)), 0o600))
	a := &actor{
		Program: kafkatest.NewProgram(id, dir, slices.Concat([]string{filepath.Join(programs, program)}, args, []string{"--config", path})...),
		id:      id, base: "http://" + listen,
	}
	t.Cleanup(func() {
		require.NoError(t, a.Kill())
		if t.Failed() {
			t.Log(a.Tail())
		}
	})
	return a
}

// alive returns an error if the process has exited.
func (a *actor) alive() error {
	if a.Running() {
		return nil
	}
	return fmt.Errorf("%s exited unexpectedly with code %d", a.id, a.ExitCode())
}

var highWater = regexp.MustCompile(`(?m)^VmHWM:\s+(\d+) kB$`)

// sample records the peak resident memory of the running process (VmHWM in proc(5)). It does nothing if the process is
// exiting.
func (a *actor) sample() {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", a.Pid()))
	if err != nil {
		return
	}
	if found := highWater.FindSubmatch(status); found != nil {
		kilobytes, _ := strconv.Atoi(string(found[1])) // the pattern matches only digits
		a.mu.Lock()
		a.peak = max(a.peak, kilobytes<<10)
		a.mu.Unlock()
	}
}
