package upgrade_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const (
	partitions    = 2 // of every topic
	recordsOfStep = 10
)

// write appends the records of one step of a scenario to each partition.
func write(site *kafkatest.Site, topic, step string) {
	var records []*kgo.Record
	for partition := range int32(partitions) {
		for n := range recordsOfStep {
			records = append(records, &kgo.Record{Topic: topic, Partition: partition, Value: valueOf(step, partition, n)})
		}
	}
	site.Send(records...)
}

func valueOf(step string, partition int32, n int) []byte {
	return fmt.Appendf(nil, "%s/%d/%d", step, partition, n)
}

// awaitSteps waits until a topic has exactly the records of some steps, each once and in order.
func awaitSteps(t *testing.T, site *kafkatest.Site, topic string, steps ...string) {
	t.Helper()
	var want []string
	for partition := range int32(partitions) {
		for _, step := range steps {
			for n := range recordsOfStep {
				want = append(want, string(valueOf(step, partition, n)))
			}
		}
	}
	testkit.Await(t, func() error {
		if got := site.Values(topic); !slices.Equal(got, want) {
			return fmt.Errorf("topic %s at %s has %v, and not the steps %v", topic, site.Bootstrap, got, steps)
		}
		return nil
	})
}
