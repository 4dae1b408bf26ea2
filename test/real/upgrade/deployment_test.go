package upgrade_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const partitions = 2 // number of partitions of every topic

// Each topic is named after its state in the archive.
const (
	live     = "live"
	paused   = "paused"
	promoted = "promoted"
	other    = "other" // the topic of the second route, which is added through the API
)

// deployment is the processes of one backend.
type deployment struct {
	kafka     *kafkatest.Cluster
	admin     *kadm.Client
	prefix    string
	api       harness.API
	processes []*harness.Process
	records   int // the number of the next record that produce writes
}

func (d *deployment) name(topic string) string { return d.prefix + topic }

func (d *deployment) start() {
	for _, p := range d.processes {
		p.Start()
	}
}

// awaitState waits until all partitions of a topic of the first route have the state.
func (d *deployment) awaitState(t *testing.T, topic, state string) {
	t.Helper()
	type partition struct{ State string }
	want := slices.Repeat([]partition{{state}}, partitions)
	testkit.Await(t, func() error {
		var body struct{ Partitions []partition }
		response := d.api.Get("/api/v1/topics/" + d.name(topic) + "?route=default")
		if response.Decode(&body) != nil || !slices.Equal(want, body.Partitions) {
			return fmt.Errorf("topic %s is not %s: %s", topic, state, response.Body)
		}
		return nil
	})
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
		testkit.AwaitTrue(t, func() bool {
			source, target := d.endOffsets(t, d.name(topic)), d.copied(t, topic)
			return slices.Min(source) > 0 && target[0] >= source[0] && target[1] >= source[1]
		}, "topic %s is not copied", topic)
	}
}
