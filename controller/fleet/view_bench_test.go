package fleet

import (
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
)

// BenchmarkLocalView measures the controller's overhead when it builds the status of 10,000 partitions from a worker's
// snapshot in standalone mode.
func BenchmarkLocalView(b *testing.B) {
	w, topic := &fakeWorker{}, coordination.Topic{Name: "orders", Partitions: 10_000, Assigned: coordination.Assignment{}}
	for p := range topic.Partitions {
		topic.Assigned[p] = map[string]string{"w1": coordination.Online}
		w.snapshot.Partitions = append(w.snapshot.Partitions, api.Partition{Topic: topic.Name, Partition: p, TargetTopic: "copy", Worker: "w1"})
	}
	v := &view{workers: newLocalWorkerPool("w1", w, hclog.NewNullLogger())}
	for b.Loop() {
		known := v.workers.current()
		for p := range topic.Partitions {
			v.partitionStatus(nil, topic, route.Partition{Topic: topic.Name, Partition: p}, known)
		}
	}
}
