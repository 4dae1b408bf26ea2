package producer

import (
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

// ready is a lane that always has a batch.
type ready struct {
	fakeLane
	b batch.Batch
}

func (l *ready) Next() int                                        { return len(l.b) }
func (l *ready) Take() batch.Batch                                { return l.b }
func (*ready) HandleResponse(route.Offset, *route.PartitionError) {}

// BenchmarkRequest measures the producer's own overhead. It builds requests with one batch from each of 100 lanes and
// delivers the responses.
func BenchmarkRequest(b *testing.B) {
	client, err := wire.NewClient(cluster.Config{Name: "dst", Bootstrap: []string{"localhost:1"}}, hclog.NewNullLogger())
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(client.Close)
	p := New(DefaultConfig(), Deps{Client: client, Log: hclog.NewNullLogger(), Registerer: prometheus.NewRegistry()})
	l := newLink(p, 0)
	resp := &kmsg.ProduceResponse{Topics: []kmsg.ProduceResponseTopic{{Topic: "t", Partitions: make([]kmsg.ProduceResponseTopicPartition, 100)}}}
	for i := range int32(100) {
		s := p.Slot(route.Partition{Topic: "t", Partition: i})
		s.link.Store(l)
		s.Attach(&ready{b: make([]byte, 1000)})
	}
	b.ReportAllocs()
	for b.Loop() {
		r := l.build(nil)
		if len(r.items) != 100 {
			b.Fatal(len(r.items))
		}
		for i := range resp.Topics[0].Partitions {
			resp.Topics[0].Partitions[i].Partition = r.items[i].slot.target.Partition
		}
		r.complete(resp, nil)
	}
}
