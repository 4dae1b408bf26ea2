package walkthrough_test

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// TestMirrorMaker1IsReplaced follows docs/guides/migrate-from-mirrormaker1.md with the real MirrorMaker 1. A producer writes
// both topics throughout. The records of accounts have keys, and those of visits have none.
func TestMirrorMaker1IsReplaced(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	source := kafkatest.Shared(t, kafkatest.Kafka3)
	target := kafkatest.Shared(t, kafkatest.Kafka4)
	visits := kafkatest.Name(t, "visits")
	accounts := kafkatest.Name(t, "accounts")
	group := kafkatest.Name(t, "mm1")
	for _, topic := range []string{visits, accounts} {
		source.CreateTopic(t, topic, 3, nil)
		target.CreateTopic(t, topic, 3, nil)
	}
	s := newSite(t, "guides/migrate-from-mirrormaker1.md", "kafka-a:9092", source.Bootstrap()[0], "kafka-b:9092", target.Bootstrap()[0],
		"visits|accounts", visits+"|"+accounts, "mirror-maker", group, "mirror-a-b", kafkatest.Name(t, "mirror"))

	mm1 := harness.NewProcess(t, "MirrorMaker 1")
	java, err := kafkatest.MirrorMaker1(mm1.Dir)
	require.NoError(t, err)
	mm1.Args = java
	mm1.Start("--consumer.config", filepath.Join(s.Dir, "consumer.properties"), "--include", visits+"|"+accounts,
		"--producer.config", mm1.WriteFile("producer.properties", "bootstrap.servers="+target.Bootstrap()[0]))
	stopProducer := produceNumbers(t, source, visits, accounts)
	copied := func() int64 { return min(target.RecordCount(t, visits), target.RecordCount(t, accounts)) }
	testkit.AwaitTrue(t, func() bool { return copied() >= 300 }, "MirrorMaker 1 has not copied the records")

	// A careless operator starts Causeway too early. It must not use the offsets yet.
	early := s.Start("too early", s.Block("start")[0])
	s.awaitAPI("/api/v1/partitions?topic="+visits, group)
	early.Stop()

	mm1.Signal(syscall.SIGTERM)
	mm1.AwaitExit()
	s.Replace("2026-03-01T12:00:00Z", time.Now().UTC().Format(time.RFC3339Nano))
	before := source.RecordCount(t, visits)
	require.Contains(t, s.Run(s.Block("check")...), "the start offsets of 6 partitions")
	s.start("mirror-1", s.Block("start")[0])
	testkit.AwaitTrue(t, func() bool { return copied() >= before+300 }, "Causeway has not copied the records")
	written := stopProducer()
	s.step("verify")
	from := kafkatest.NewSite(t, source.Bootstrap())
	_, err = from.Admin.DeleteGroup(t.Context(), group)
	require.NoError(t, err)
	s.Run(command("causeway promote --dry-run")) // the status would notice the deletion only after its next inventory
	require.Empty(t, s.Unused(), "commands that no test runs")

	to := kafkatest.NewSite(t, target.Bootstrap())
	require.Len(t, to.Values(accounts), written)
	require.Equal(t, from.Values(accounts), to.Values(accounts), "records with keys keep their partitions and their order")
	require.ElementsMatch(t, from.Values(visits), to.Values(visits))
	require.NotEqual(t, from.Values(visits), to.Values(visits), "MirrorMaker 1 must have changed the partitions")
}

// produceNumbers writes numbered records to two topics until stop is called, which returns the count for each topic. The
// records without keys go to the three partitions in turn.
func produceNumbers(t *testing.T, kafka *kafkatest.Cluster, withoutKeys, withKeys string) (stop func() int) {
	t.Helper()
	inTurn := kafka.Client(t, kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerLinger(0))
	likeJava := kafka.Client(t, kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil)), kgo.ProducerLinger(0))
	running, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	count := 0
	go func() {
		var err error
		for ; running.Err() == nil && err == nil; count++ {
			value := []byte(strconv.Itoa(count))
			err = inTurn.ProduceSync(t.Context(), &kgo.Record{Topic: withoutKeys, Value: value}).FirstErr()
			if err == nil {
				keyed := &kgo.Record{Topic: withKeys, Key: fmt.Append(nil, "key", count%20), Value: value}
				err = likeJava.ProduceSync(t.Context(), keyed).FirstErr()
			}
			testkit.Sleep(running, 5*time.Millisecond)
		}
		done <- err
	}()
	return func() int {
		cancel()
		require.NoError(t, <-done)
		return count
	}
}
