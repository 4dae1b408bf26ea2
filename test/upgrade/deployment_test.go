package upgrade_test

import (
	"encoding/json"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/test/kafkatest"
)

const (
	timeout    = 2 * time.Minute
	poll       = 100 * time.Millisecond
	partitions = 2 // number of partitions of every topic
)

// Each topic is named after its state in the archive.
const (
	live     = "live"
	paused   = "paused"
	promoted = "promoted"
	other    = "other" // the topic of the second route, which is added through the API
)

// deployment is the processes of one backend.
type deployment struct {
	kafka    *kafkatest.Cluster
	admin    *kadm.Client
	prefix   string
	api      string
	route    string              // the route that partitions reads
	commands map[string][]string // by the process's directory
	running  []*kafkatest.Program
	records  int // the number of the next record that produce writes
}

func (d *deployment) name(topic string) string { return d.prefix + topic }

// start starts the processes. They are killed when the test ends.
func (d *deployment) start(t *testing.T) {
	t.Helper()
	for dir, command := range d.commands {
		p := kafkatest.NewProgram(command[0], dir, append([]string{filepath.Join(programs, command[0])}, command[1:]...)...)
		require.NoError(t, p.Start())
		d.running = append(d.running, p)
		t.Cleanup(func() {
			require.NoError(t, p.Kill())
			if t.Failed() {
				t.Log(p.Name, p.Log())
			}
		})
	}
}

// await polls a condition in the test's goroutine, so the condition function may use require.
func (d *deployment) await(t *testing.T, what string, done func() bool) {
	t.Helper()
	ticker := time.NewTicker(poll)
	defer ticker.Stop()
	for deadline := time.Now().Add(timeout); !done(); <-ticker.C {
		require.True(t, time.Now().Before(deadline), "timed out waiting for %s", what)
		for _, p := range d.running {
			require.True(t, p.Running(), "%s exited", p.Name)
		}
	}
}

// cli runs an admin command. It waits for the API first.
func (d *deployment) cli(t *testing.T, args ...string) {
	t.Helper()
	d.await(t, "the API", func() bool { return len(d.partitions(t, live)) > 0 })
	cmd := exec.CommandContext(t.Context(), filepath.Join(programs, "causeway"), append(args, "--api", d.api)...)
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%v: %s", args, out)
}

type partition struct {
	State  string `json:"state"`
	Reason string `json:"reason"`
}

// partitions lists a topic's partitions. The list is empty if the API does not respond or does not know the topic.
func (d *deployment) partitions(t *testing.T, topic string) []partition {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, d.api+"/api/v1/topics/"+d.name(topic)+"?route="+d.route, http.NoBody)
	require.NoError(t, err)
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil
	}
	defer response.Body.Close()
	var body struct {
		Partitions []partition `json:"partitions"`
	}
	require.NoError(t, json.NewDecoder(response.Body).Decode(&body))
	return body.Partitions
}

// produce appends records to each topic, half of them to each partition.
func (d *deployment) produce(t *testing.T, records int, topics ...string) {
	t.Helper()
	for _, topic := range topics {
		kafkatest.Load(t, d.kafka.Bootstrap(), kafkatest.LoadOptions{Topic: d.name(topic), First: d.records, Records: records})
	}
	d.records += records
}

// endOffsets returns the log end offset of each partition, or 0 while the broker cannot list it.
func (d *deployment) endOffsets(t *testing.T, name string) []int64 {
	t.Helper()
	listed, _ := d.admin.ListEndOffsets(t.Context(), name) // The topic may not exist yet.
	ends := make([]int64, partitions)
	for p := range ends {
		if offset, ok := listed.Lookup(name, int32(p)); ok && offset.Err == nil {
			ends[p] = offset.Offset
		}
	}
	return ends
}

// copied returns the number of records in each partition of the target topic.
func (d *deployment) copied(t *testing.T, topic string) []int64 {
	t.Helper()
	return d.endOffsets(t, d.name(topic)+".copy")
}

// awaitCopied waits until the target has at least as many records as the source. It does not detect duplicates;
// kafkatest.Compare does.
func (d *deployment) awaitCopied(t *testing.T, topics ...string) {
	t.Helper()
	for _, topic := range topics {
		d.await(t, "the copy of "+topic, func() bool {
			source, target := d.endOffsets(t, d.name(topic)), d.copied(t, topic)
			return slices.Min(source) > 0 && target[0] >= source[0] && target[1] >= source[1]
		})
	}
}
