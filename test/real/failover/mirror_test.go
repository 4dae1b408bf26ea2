package failover

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

func TestMain(m *testing.M) { kafkatest.Main(m) }

// mirror is one process with a state directory, or a controller and a worker. It renames each topic to NAME.TOPIC.
type mirror struct {
	name    string
	route   string // the route section of the configuration
	cluster string // the sections for ZooKeeper; empty for one process
	// commitInterval applies from the next start.
	commitInterval string
	// spill has the keys of worker.spill.
	spill string
	// worker is the process that copies records. controller is nil if there is only one process.
	worker, controller *harness.Process
}

// routeSpec describes the route of a mirror. more is additional lines of the route section.
type routeSpec struct {
	source, target, topics []string
	more                   string
}

func newMirror(t *testing.T, name string, clustered bool, r routeSpec) *mirror {
	t.Helper()
	m := &mirror{name: name, commitInterval: "200ms"}
	m.route = fmt.Sprintf(`route:
  source: {name: %[1]s, bootstrap: [%[2]s]}
  target: {name: target, bootstrap: [%[3]s]}
  topics: {include: [%[4]s], rename: "%[1]s.{topic}"}
  %[5]s
`, name, strings.Join(r.source, ","), strings.Join(r.target, ","), strings.Join(r.topics, ","), r.more)
	if !clustered {
		m.worker = harness.NewProcess(t, name, "causeway", "run", "--state", "state")
		return m
	}
	m.cluster = fmt.Sprintf("coordination: {zookeeper: %q, zookeeper_site: independent, cluster: %[2]s, session_timeout: 4s}\noffsets: {group: %[2]s}\n",
		kafkatest.SharedZooKeeper(t).Addr(), kafkatest.Name(t, name))
	m.worker = harness.NewProcess(t, name+"-worker", "causeway-worker")
	m.controller = harness.NewProcess(t, name+"-controller", "causeway-controller")
	return m
}

// processes returns the processes, starting with the one whose API covers the whole route.
func (m *mirror) processes() []*harness.Process {
	if m.controller == nil {
		return []*harness.Process{m.worker}
	}
	return []*harness.Process{m.controller, m.worker}
}

func (m *mirror) api() harness.API { return m.processes()[0].API() }

func (m *mirror) start() {
	for _, p := range m.processes() {
		p.Configure(m.route + m.cluster + fmt.Sprintf(`worker: {id: w1, memory: 128MiB, commit_interval: %s, spill: {%s}}
controller: {id: c1, lag_interval: 500ms, rebalance: {settle_time: 1s}}
server: {listen: "127.0.0.1:0"}
`, m.commitInterval, m.spill))
		p.Start()
	}
}

func (m *mirror) kill() {
	for _, p := range m.processes() {
		p.Kill()
	}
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
