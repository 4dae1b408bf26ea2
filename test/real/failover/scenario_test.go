package failover

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/test/kit/javaclient"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const (
	partitions = 4
	// txnRecords is the number of records that one transaction writes to each partition.
	txnRecords = 20
	// abortEvery is the period of the aborted transactions.
	abortEvery = 3
)

// scenario has a dense, a transactional and a compacted topic on a source that the test kills.
type scenario struct {
	source, target *kafkatest.Cluster
	java           *javaclient.Client

	dense, transactional, compacted string
}

func newScenario(t *testing.T, source, target *kafkatest.Cluster) *scenario {
	t.Helper()
	s := &scenario{
		source: source, target: target, java: javaclient.Start(t, kafkatest.Kafka4),
		dense: kafkatest.Name(t, "dense"), transactional: kafkatest.Name(t, "transactional"), compacted: kafkatest.Name(t, "compacted"),
	}
	source.CreateTopic(t, s.dense, partitions, nil)
	source.CreateTopic(t, s.transactional, partitions, nil)
	source.CreateTopic(t, s.compacted, partitions, map[string]string{"cleanup.policy": "compact", "segment.ms": "600000", "min.cleanable.dirty.ratio": "0"})
	return s
}

func (s *scenario) topics() []string { return []string{s.dense, s.transactional, s.compacted} }

// numbered returns the records with the numbers in [from, to) for every partition.
func numbered(topic string, from, to int) (records []javaclient.Record) {
	for n := from; n < to; n++ {
		for p := range int32(partitions) {
			value := fmt.Sprintf("%d-%d", p, n)
			records = append(records, javaclient.Record{Topic: topic, Partition: p, Key: value, Value: value})
		}
	}
	return records
}

// producerConfig makes batches of about a hundred records, so that a consumer usually stops inside a batch.
func producerConfig() map[string]string {
	return map[string]string{"batch.size": "2048", "linger.ms": "1000"}
}

// produce writes the records with the numbers in [from, to) to the dense and the transactional topic.
func (s *scenario) produce(t *testing.T, from, to int) {
	t.Helper()
	config := producerConfig()
	s.java.Produce(t, s.source.Bootstrap(), config, javaclient.Transaction{Records: numbered(s.dense, from, to)})
	var all []javaclient.Transaction
	for n := from; n < to; n += txnRecords {
		all = append(all, javaclient.Transaction{Records: numbered(s.transactional, n, n+txnRecords), Abort: n/txnRecords%abortEvery == 1})
	}
	config["transactional.id"], config["retry.backoff.ms"] = "producer", "5"
	s.java.Produce(t, s.source.Bootstrap(), config, all...)
	s.source.AwaitMarkers(t, s.transactional)
}

// produceCompacted writes count records to each partition of the compacted topic. Every third record has the same key,
// so the log cleaner removes records from the inside of every batch. produceCompacted returns when it has done so.
func (s *scenario) produceCompacted(t *testing.T, count int) {
	t.Helper()
	records, keys := numbered(s.compacted, 0, count), map[string]bool{}
	for i := range records {
		r := &records[i]
		r.Time = time.Now().Add(-time.Hour)
		if i/partitions%3 == 0 {
			r.Key = fmt.Sprint("hot-", r.Partition)
		}
		keys[r.Key] = true
	}
	s.java.Produce(t, s.source.Bootstrap(), producerConfig(), javaclient.Transaction{Records: records})
	// These records are more than segment.ms newer. They start a new segment, so that the first one can be cleaned.
	s.java.Produce(t, s.source.Bootstrap(), producerConfig(), javaclient.Transaction{Records: numbered(s.compacted, count, count+1)})
	testkit.Await(t, func() error {
		if left := len(slices.Concat(kafkatest.Records(t, s.source.Bootstrap(), s.compacted)...)); left != len(keys)+partitions {
			return fmt.Errorf("the compacted topic still has %d records", left)
		}
		return nil
	})
}

// values lists the values of each source topic's records. Values are unique within a topic.
type values map[string][]string

// all reads the committed records of the source with an independent client, in the order of their offsets.
func (s *scenario) all(t *testing.T) values {
	t.Helper()
	all := values{}
	for _, topic := range s.topics() {
		for _, r := range slices.Concat(kafkatest.Records(t, s.source.Bootstrap(), topic)...) {
			all[topic] = append(all[topic], string(r.Value))
		}
	}
	return all
}

// readOnSource lets a group process the given number of records by topic and partition, and commit.
func (s *scenario) readOnSource(t *testing.T, group string, limits map[string][]int) []javaclient.Record {
	t.Helper()
	return s.java.Consume(t, s.source.Bootstrap(), javaclient.Group{
		ID: group, Topics: s.topics(), Config: map[string]string{"auto.offset.reset": "earliest"},
		Limits: limits,
	})
}

// readOnTarget lets a group process the rest of a mirror's topics. It returns the records with the source's topic names.
func (s *scenario) readOnTarget(t *testing.T, mirror, group string, config map[string]string) []javaclient.Record {
	t.Helper()
	g := javaclient.Group{ID: group, Config: config}
	for _, topic := range s.topics() {
		g.Topics = append(g.Topics, mirror+"."+topic)
	}
	records := s.java.Consume(t, s.target.Bootstrap(), g)
	for i := range records {
		records[i].Topic = strings.TrimPrefix(records[i].Topic, mirror+".")
	}
	return records
}

// syncedOffsets returns a group's offsets on the target. It returns an error unless every partition has an offset.
func (s *scenario) syncedOffsets(t *testing.T, admin *kadm.Client, mirror, group string) (map[string]map[int32]int64, error) {
	t.Helper()
	offsets, err := committed(t, admin, group)
	maps.DeleteFunc(offsets, func(topic string, _ map[int32]int64) bool { return !strings.HasPrefix(topic, mirror+".") })
	for _, topic := range s.topics() {
		if err == nil && len(offsets[mirror+"."+topic]) != partitions {
			err = fmt.Errorf("group %s has these offsets on the target: %v", group, offsets)
		}
	}
	return offsets, err
}

// processed returns the values of the records by partition, and within a partition in the order of processing.
func processed(records ...[]javaclient.Record) values {
	all := slices.Concat(records...)
	slices.SortStableFunc(all, func(a, b javaclient.Record) int { return int(a.Partition - b.Partition) })
	got := values{}
	for _, r := range all {
		got[r.Topic] = append(got[r.Topic], r.Value)
	}
	return got
}

// requireExact requires that a group has processed every record once and in order.
func requireExact(t *testing.T, want, got values) {
	t.Helper()
	for topic := range want {
		again, skipped := differences(want[topic], got[topic])
		require.True(t, slices.Equal(want[topic], got[topic]), "topic %s: %d records were read again, and %d were skipped", topic, again, skipped)
	}
}

// differences counts the records that were processed more than once, and those that were never processed.
func differences(want, got []string) (again, skipped int) {
	times := map[string]int{}
	for _, value := range got {
		times[value]++
	}
	for _, value := range want {
		if times[value] == 0 {
			skipped++
		}
		again += max(times[value]-1, 0)
	}
	return again, skipped
}
