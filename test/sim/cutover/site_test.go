package cutover

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
)

// site is a Kafka cluster with the applications of a test. They use only partition 0 of each topic.
type site struct {
	*kafkatest.Site

	t       *testing.T
	name    string
	address string // of the only broker
	create  func(topic string, partitions int32)
	groupOf func(topic string) string // returns the consumer group that reads a topic
	// lose makes the cluster unreachable until restore is called.
	lose, restore func()
	fake          *kfake.Cluster // nil for a real broker
	serial        atomic.Int64
}

// siteAt connects the applications to a cluster. The caller sets the fields create, lose and restore.
func siteAt(t *testing.T, name, address string, options ...kgo.Opt) *site {
	t.Helper()
	return &site{
		Site: kafkatest.NewSite(t, []string{address}, options...),
		t:    t, name: name, address: address,
		groupOf: func(string) string { return group },
	}
}

// newSite starts an embedded cluster.
func (w *world) newSite(name string, options ...kfake.Opt) *site {
	w.t.Helper()
	applications := program.HostOf(w.hostContext(simulation.Apps))
	s := siteAt(w.t, name, w.freeAddress(), kgo.Dialer(applications.Dial))
	w.startCluster(s, append(options, kfake.ClusterID(name))...)
	return s
}

// replace starts an empty cluster with another ID at the address of an embedded cluster.
func (w *world) replace(s *site) {
	w.t.Helper()
	s.fake.Close()
	w.startCluster(s, kfake.ClusterID("new-"+s.name))
	s.Reconnect()
}

// startCluster starts the embedded cluster of a site. While it is lost, it closes each connection at the next request.
func (w *world) startCluster(s *site, options ...kfake.Opt) {
	w.t.Helper()
	c := w.startBroker(s.name, s.address, options...)
	s.fake = c
	s.create = func(topic string, partitions int32) { require.NoError(w.t, c.CreateTopic(topic, partitions, nil)) }

	var lost atomic.Bool
	s.lose = func() { lost.Store(true) }
	s.restore = func() { lost.Store(false) }
	c.Control(func(kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		if lost.Load() {
			return nil, errors.New("the site is down"), true
		}
		return nil, nil, false
	})
}

// takeOffline makes a partition of an embedded cluster leaderless until the returned function is called.
func (s *site) takeOffline(topic string, partition int32) (restore func()) {
	return s.fake.Fault(kfake.Fault{
		Keys:  []kmsg.Key{kmsg.Produce, kmsg.Fetch, kmsg.ListOffsets, kmsg.OffsetForLeaderEpoch},
		Topic: topic, Partitions: []int32{partition}, Err: kerr.LeaderNotAvailable, Count: -1,
	}).Remove
}

func (s *site) uniqueValues(n int) (values []string) {
	for range n {
		values = append(values, fmt.Sprint(s.name, s.serial.Add(1)))
	}
	return values
}

// produce writes n unique records, and returns their values.
func (s *site) produce(topic string, n int) []string {
	s.t.Helper()
	values := s.uniqueValues(n)
	s.Produce(topic, values...)
	return values
}

// begin is like produce, in a transaction that the returned function ends.
func (s *site) begin(topic string, n int) (values []string, end func(kgo.TransactionEndTry)) {
	s.t.Helper()
	values = s.uniqueValues(n)
	return values, s.Begin(topic, values...)
}

// transact writes an aborted transaction between two committed ones, and returns the committed values.
func (s *site) transact(topic string) (committed []string) {
	s.t.Helper()
	for _, try := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort, kgo.TryCommit} {
		values, end := s.begin(topic, 3)
		end(try)
		if try == kgo.TryCommit {
			committed = append(committed, values...)
		}
	}
	return committed
}

// keepProducing writes to a topic until the returned function is called.
func (s *site) keepProducing(topic string) (stop func()) {
	s.produce(topic, 1) // the first request also loads the metadata and a producer ID, which must not look like a quiet source
	ctx, cancel := context.WithCancel(s.t.Context())
	var producer sync.WaitGroup
	producer.Go(func() {
		for tick := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-tick {
			s.Client.ProduceSync(context.WithoutCancel(ctx), &kgo.Record{Topic: topic, Value: []byte(s.uniqueValues(1)[0])})
		}
	})
	stop = func() { cancel(); producer.Wait() }
	s.t.Cleanup(stop)
	return stop
}

// byOffset returns the values of the committed records.
func (s *site) byOffset(topic string) map[int64]string {
	values := map[int64]string{}
	for _, r := range s.Records(topic) {
		values[r.Offset] = string(r.Value)
	}
	return values
}

// committed returns the offset of the consumer group, or -1.
func (s *site) committed(topic string) int64 {
	s.t.Helper()
	return s.Committed(s.groupOf(topic), topic, 0)
}

// consume lets the consumer group process up to n records, and returns their values.
func (s *site) consume(topic string, n int) (values []string) {
	s.t.Helper()
	next := s.committed(topic)
	for _, r := range s.Records(topic) {
		if r.Offset >= next && len(values) < n {
			values = append(values, string(r.Value))
			next = r.Offset + 1
		}
	}
	if len(values) > 0 {
		s.Commit(s.groupOf(topic), topic, 0, next)
	}
	return values
}
