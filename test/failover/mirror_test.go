package failover

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kafkad"
	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// programs is the directory of the binaries under test.
var programs string

func TestMain(m *testing.M) {
	kafkatest.Main(testkit.Built{M: m, Programs: []string{"worker", "controller", "causeway"}, Use: func(dir string) { programs = dir }})
}

// await polls until check returns nil.
func await(t *testing.T, check func() error) {
	t.Helper()
	awaitFor(t, 2*time.Minute, check)
}

func awaitFor(t *testing.T, limit time.Duration, check func() error) {
	t.Helper()
	ticker := time.NewTicker(100 * time.Millisecond)
	defer ticker.Stop()
	for deadline := time.Now().Add(limit); ; <-ticker.C {
		err := check()
		if err == nil {
			return
		}
		require.True(t, time.Now().Before(deadline), "%v", err)
	}
}

// mirror is one process with a state directory, or a controller and a worker. It renames each topic to NAME.TOPIC.
type mirror struct {
	name    string
	route   string // the route section of the configuration
	cluster string // the sections for ZooKeeper; empty for one process
	dir     string
	address string // of the API
	// commitInterval applies from the next start.
	commitInterval string
	// spill has the keys of worker.spill.
	spill string
	// worker is the process that copies records. controller is nil if there is only one process.
	worker, controller *kafkatest.Program
}

// routeSpec describes the route of a mirror. more is additional lines of the route section.
type routeSpec struct {
	source, target, topics []string
	more                   string
}

func newMirror(t *testing.T, name string, clustered bool, r routeSpec) *mirror {
	t.Helper()
	ports, err := kafkad.FreePorts(1)
	require.NoError(t, err)
	m := &mirror{name: name, dir: t.TempDir(), address: kafkad.Loopback(ports[0]), commitInterval: "200ms"}
	m.route = fmt.Sprintf(`route:
  source: {name: %[1]s, bootstrap: [%[2]s]}
  target: {name: target, bootstrap: [%[3]s]}
  topics: {include: [%[4]s], rename: "%[1]s.{topic}"}
  %[5]s
`, name, strings.Join(r.source, ","), strings.Join(r.target, ","), strings.Join(r.topics, ","), r.more)
	m.worker = m.program(t, "causeway", "run", "--state", filepath.Join(m.dir, "state"))
	if clustered {
		m.cluster = fmt.Sprintf("coordination: {zookeeper: %q, cluster: %[2]s, session_timeout: 4s}\noffsets: {group: %[2]s}\n",
			kafkatest.SharedZooKeeper(t).Addr(), kafkatest.Name(t, name))
		m.worker, m.controller = m.program(t, "worker"), m.program(t, "controller")
	}
	return m
}

func (m *mirror) program(t *testing.T, name string, args ...string) *kafkatest.Program {
	t.Helper()
	dir := filepath.Join(m.dir, name)
	require.NoError(t, os.Mkdir(dir, 0o750))
	args = append([]string{filepath.Join(programs, name)}, append(args, "--config", "causeway.yaml")...)
	p := kafkatest.NewProgram(name, dir, args...)
	t.Cleanup(func() {
		if p.Running() {
			require.NoError(t, p.Kill())
		}
		if t.Failed() {
			t.Log(m.name, p.Tail())
		}
	})
	return p
}

// start starts the processes that are not running.
func (m *mirror) start(t *testing.T) {
	t.Helper()
	for _, p := range []*kafkatest.Program{m.controller, m.worker} {
		if p == nil || p.Running() {
			continue
		}
		listen := m.address
		if m.controller != nil && p == m.worker {
			listen = "127.0.0.1:0"
		}
		text := m.route + m.cluster + fmt.Sprintf(`worker: {id: w1, memory: 128MiB, commit_interval: %s, spill: {%s}}
controller: {id: c1, lag_interval: 500ms, rebalance: {settle_time: 1s}}
server: {listen: %q}
`, m.commitInterval, m.spill, listen)
		require.NoError(t, os.WriteFile(filepath.Join(p.Dir, "causeway.yaml"), []byte(text), 0o600))
		require.NoError(t, p.Start())
	}
}

// kill sends SIGKILL to all processes.
func (m *mirror) kill(t *testing.T) {
	t.Helper()
	require.NoError(t, m.worker.Kill())
	if m.controller != nil {
		require.NoError(t, m.controller.Kill())
	}
}

// request calls the API, and returns the body of a successful response.
func (m *mirror) request(t *testing.T, method, path string) ([]byte, error) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+m.address+path, http.NoBody)
	require.NoError(t, err)
	req.Close = true
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode >= http.StatusMultipleChoices {
		return nil, fmt.Errorf("%s %s: %s: %s", method, path, resp.Status, body)
	}
	return body, err
}

// change repeats a request until it succeeds.
func (m *mirror) change(t *testing.T, method, path string) {
	t.Helper()
	await(t, func() error { _, err := m.request(t, method, path); return err })
}

// awaitPartitions waits until the mirror has count partitions, and the condition is true for all of them.
func (m *mirror) awaitPartitions(t *testing.T, count int, condition func(status.Partition) bool) []status.Partition {
	t.Helper()
	var list api.List[status.Partition]
	await(t, func() error {
		body, err := m.request(t, http.MethodGet, "/api/v1/partitions")
		if err != nil {
			return err
		}
		require.NoError(t, json.Unmarshal(body, &list))
		for _, p := range list.Items {
			if !condition(p) {
				return fmt.Errorf("mirror %s: unexpected partition: %+v", m.name, p)
			}
		}
		if len(list.Items) != count {
			return fmt.Errorf("mirror %s has %d partitions", m.name, len(list.Items))
		}
		return nil
	})
	return list.Items
}

// committed returns the offsets of a group by topic and partition.
func committed(t *testing.T, admin *kadm.Client, group string) (map[string]map[int32]int64, error) {
	t.Helper()
	fetched, err := admin.FetchOffsets(t.Context(), group)
	all := map[string]map[int32]int64{}
	fetched.Each(func(o kadm.OffsetResponse) {
		if o.At < 0 {
			return
		}
		if all[o.Topic] == nil {
			all[o.Topic] = map[int32]int64{}
		}
		all[o.Topic][o.Partition] = o.At
	})
	return all, err
}
