package faults_test

import (
	"bytes"
	"crypto/rand"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// TestC6C14ChangedSourceHaltsByPolicy truncates or recreates a source topic under the halt policy. The topic must stay
// halted until an operator resets its offset. This also applies if the old offset is valid in the new log.
func TestC6C14ChangedSourceHaltsByPolicy(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	const purged, recreated = "halting.purged", "halting.reborn"
	m := mirrorWithin(t, k, purged+","+recreated)
	m.Configure("route: {on: {truncated: halt, recreated: halt}}\n")
	for _, topic := range []string{purged, recreated} {
		k.CreateTopic(t, topic, 1, nil)
		k.Load(t, topic, 0, 100)
	}
	m.Start()
	m.API().AwaitCaughtUp(purged)
	m.API().AwaitCaughtUp(recreated)
	m.Stop()
	k.Load(t, purged, 100, 900)
	k.DeleteRecords(t, purged, 600)
	k.RecreateTopic(t, recreated, 1)
	k.Load(t, recreated, 1000, 300)

	m.Start()
	e := m.API().AwaitEvent("source_truncated", purged)
	require.Equal(t, [2]int64{100, 599}, [2]int64{e.FirstOffset, e.LastOffset})
	m.API().AwaitEvent("topic_recreated", recreated)
	for _, topic := range []string{purged, recreated} {
		m.API().AwaitState(topic, 1, "halted")
		require.EqualValues(t, 100, k.RecordCount(t, topic+".copy"))
		reset(m, topic, "earliest")
		m.API().AwaitCaughtUp(topic)
	}
	m.Stop()
	require.Equal(t, ranges([2]int{0, 100}, [2]int{600, 1000}), numbers(t, k, purged+".copy"))
	require.Equal(t, ranges([2]int{0, 100}, [2]int{1000, 1300}), numbers(t, k, recreated+".copy"))
}

// TestC7RejectedRecordsByPolicy tests each policy for a record that the target rejects in the middle of a batch. The
// policy "skip" omits and reports only that record. The policy "dead-letter" also writes the record to the dead-letter
// topic. The policy "raise" increases the target's size limit.
func TestC7RejectedRecordsByPolicy(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	const bulky, keyless, raised = "refused.bulky", "refused.keyless", "raised.bulky"
	noise := make([]byte, 1_500_000)
	_, err := rand.Read(noise)
	require.NoError(t, err)
	small := bytes.SplitAfter([]byte("0123456789"), nil)
	for topic, config := range map[string]map[string]string{
		bulky: {"max.message.bytes": "100000"}, raised: {"max.message.bytes": "100000"}, keyless: {"cleanup.policy": "compact"},
	} {
		k.CreateTopic(t, topic, 1, map[string]string{"max.message.bytes": "5242880"})
		k.CreateTopic(t, topic+".copy", 1, config)
		cl := k.Client(t, kgo.DefaultProduceTopic(topic), kgo.ProducerBatchMaxBytes(5<<20), kgo.ProducerLinger(100*time.Millisecond), kgo.ProducerBatchCompression(kgo.NoCompression()))
		var batch []*kgo.Record
		for i := range 10 {
			batch = append(batch, &kgo.Record{Key: small[i], Value: small[i]})
		}
		if topic == keyless {
			batch[6].Key = nil
		} else {
			batch[6].Value = noise
		}
		require.NoError(t, cl.ProduceSync(t.Context(), batch...).FirstErr())
	}
	rest := append(append([][]byte{}, small[:6]...), small[7:10]...)
	m := mirrorWithin(t, k, bulky+","+keyless)
	m.Configure("route: {on: {oversized: dead-letter, refused: skip}, sync: {configs: {exclude: [cleanup.policy]}}}\n")
	m.Start()
	for topic, why := range map[string]string{bulky: "MESSAGE_TOO_LARGE", keyless: "INVALID_RECORD"} {
		m.API().AwaitCaughtUp(topic)
		e := m.API().AwaitEvent("range_skipped", topic)
		require.Equal(t, [2]int64{6, 6}, [2]int64{e.FirstOffset, e.LastOffset})
		require.Contains(t, e.Reason, why)
		require.Regexp(t, `\b6\b`, m.API().Partitions(topic)[0].Reason)
	}
	m.Kill()
	deadLetters := kafkatest.Records(t, k.Bootstrap(), bulky+".dead-letter")[0]
	require.Len(t, deadLetters, 1)
	require.Equal(t, noise, deadLetters[0].Value)
	headers := map[string]string{}
	for _, h := range deadLetters[0].Headers {
		headers[h.Key] = string(h.Value)
	}
	require.Equal(t, []string{"source", bulky, "0", "6", bulky + ".copy"}, []string{
		headers["causeway.source.cluster"], headers["causeway.source.topic"], headers["causeway.source.partition"], headers["causeway.source.offset"],
		headers["causeway.target.topic"],
	})
	k.Load(t, bulky, 0, 10)
	m.Start()
	m.API().AwaitCaughtUp(bulky)
	listed := m.API().Body("/api/v1/dead-letters/" + bulky)
	require.Regexp(t, `^\{"items":\[\{[^}]*"offset":6,[^}]*"reason":"[^"]*MESSAGE_TOO_LARGE[^}]*"bytes":15000\d\d\}\],"next":""\}`, listed)
	replay := func() string {
		return m.API().Require(http.StatusOK, http.MethodPost, "/api/v1/dead-letters/"+bulky+"/retry", "")
	}
	require.Contains(t, replay(), `"put_back":0,"refused":1,`)
	k.SetTopicConfig(t, bulky+".copy", "max.message.bytes", "5242880")
	testkit.AwaitTrue(t, func() bool { // the broker may acknowledge a config change before applying it
		return strings.Contains(replay(), `"put_back":1,"refused":0,`)
	})
	require.Contains(t, replay(), `"put_back":0,"refused":0,`)
	listed = m.API().Body("/api/v1/dead-letters/" + bulky)
	require.Contains(t, listed, `"items":[]`)
	m.Stop()
	kept := kafkatest.Records(t, k.Bootstrap(), keyless+".copy")[0]
	require.Len(t, kept, 9)
	all := kafkatest.Records(t, k.Bootstrap(), bulky+".copy")[0]
	require.Len(t, all, 20)
	for i, want := range rest {
		require.Equal(t, want, kept[i].Value)
		require.Equal(t, want, all[i].Value)
	}
	require.Equal(t, noise, all[19].Value)
	require.Empty(t, all[19].Headers)

	r := newMirror(t, "raising", routeFlags(k.Bootstrap(), k.Bootstrap(), raised, "--rename", "{topic}.copy")...)
	r.Configure("route: {on: {oversized: raise}}\n")
	r.Start()
	r.API().AwaitCaughtUp(raised)
	require.Contains(t, r.API().AwaitEvent("target_changed", raised).Reason, "2097152")
	r.Stop()
	k.RequireCopy(t, k, raised, raised+".copy", 10)
}

// TestDeletedTopicStopsByPolicy tests the default of route.on.deleted. Deleting a source topic must not halt it. If
// the topic is recreated, it must be mirrored from its first record.
func TestDeletedTopicStopsByPolicy(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	const topic, other = "deleted.stops", "deleted.not"
	m := mirrorWithin(t, k, topic+","+other)
	m.Args[0] = testkit.ShortTimers
	for _, name := range []string{topic, other} {
		k.CreateTopic(t, name, 1, nil)
		k.Load(t, name, 0, 100)
	}
	m.Start()
	m.API().AwaitCaughtUp(topic)
	k.DeleteTopic(t, topic)
	m.API().AwaitEvent("topic_deleted", topic)
	require.Empty(t, m.API().Events("partition_halted"))
	k.Load(t, other, 100, 100)
	m.API().AwaitCaughtUp(other)

	k.CreateTopic(t, topic, 1, nil)
	k.Load(t, topic, 1000, 200)
	m.API().AwaitEvent("topic_recreated", topic)
	m.API().AwaitCaughtUp(topic)
	m.Stop()
	require.Equal(t, ranges([2]int{0, 100}, [2]int{1000, 1200}), numbers(t, k, topic+".copy"))
	k.RequireCopy(t, k, other, other+".copy", 200)
}
