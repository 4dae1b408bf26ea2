package faults_test

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kafkatest"
)

// reset moves a one-partition topic to the given source offset through the API.
func (m *mirrorProcess) reset(t *testing.T, topic, to string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, m.api(t)+"/api/v1/topics/"+topic+"/partitions/0/reset", strings.NewReader(`{"to":"`+to+`"}`))
	require.NoError(t, err)
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, http.StatusAccepted, resp.StatusCode)
}

// replayDeadLetters replays a topic's dead letters and returns the response body.
func (m *mirrorProcess) replayDeadLetters(t *testing.T, topic string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, m.api(t)+"/api/v1/dead-letters/"+topic+"/retry", nil)
	require.NoError(t, err)
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, errors.Join(err, resp.Body.Close()))
	require.Equal(t, http.StatusOK, resp.StatusCode, string(body))
	return string(body)
}

// TestC6C14ChangedSourceHaltsByPolicy truncates or recreates a source topic under the halt policy. The topic must stay
// halted until an operator resets its offset. This also applies if the old offset is valid in the new log.
func TestC6C14ChangedSourceHaltsByPolicy(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	const purged, recreated = "halting.purged", "halting.reborn"
	m := newMirrorProcess(t, "mirror", routeFlags(k.Bootstrap(), k.Bootstrap(), purged+","+recreated, "--rename", "{topic}.copy")...)
	m.args = append(m.args, "--config", m.file(t, "route: {on: {truncated: halt, recreated: halt}}\n"))
	for _, topic := range []string{purged, recreated} {
		k.CreateTopic(t, topic, 1, nil)
		load(t, k, topic, 0, 100)
	}
	m.start(t)
	m.caughtUp(t, purged)
	m.caughtUp(t, recreated)
	m.stop(t)
	load(t, k, purged, 100, 900)
	var before kadm.Offsets
	before.AddOffset(purged, 0, 600, -1)
	_, err := kadm.NewClient(k.Client(t)).DeleteRecords(t.Context(), before)
	require.NoError(t, err)
	k.RecreateTopic(t, recreated, 1)
	load(t, k, recreated, 1000, 300)

	m.start(t)
	e := m.awaitEvent(t, "source_truncated", purged, 30*time.Second)
	require.Equal(t, [2]int64{100, 599}, [2]int64{*e.FirstOffset, *e.LastOffset})
	m.awaitEvent(t, "topic_recreated", recreated, 30*time.Second)
	for _, topic := range []string{purged, recreated} {
		require.Eventually(t, func() bool {
			p := m.partitions(t, topic)
			return len(p) == 1 && p[0].State == "halted"
		}, 30*time.Second, 50*time.Millisecond, topic)
		require.EqualValues(t, 100, recordsOf(t, k, topic+".copy"))
		m.reset(t, topic, "earliest")
		m.caughtUp(t, topic)
	}
	m.stop(t)
	require.Equal(t, ranges([2]int{0, 100}, [2]int{600, 1000}), numbers(t, k, purged+".copy", 500))
	require.Equal(t, ranges([2]int{0, 100}, [2]int{1000, 1300}), numbers(t, k, recreated+".copy", 400))
}

// values returns the record values of a one-partition topic that must have exactly n records.
func values(t *testing.T, k *kafkatest.Cluster, topic string, n int) (all [][]byte) {
	t.Helper()
	for _, r := range records(t, k, topic, n) {
		all = append(all, r.Value)
	}
	return all
}

// records returns the records of a one-partition topic that must have exactly n records.
func records(t *testing.T, k *kafkatest.Cluster, topic string, n int) (all []*kgo.Record) {
	t.Helper()
	require.EqualValues(t, n, recordsOf(t, k, topic), topic)
	cl := k.Client(t, kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	for len(all) < n {
		fetched := cl.PollFetches(t.Context())
		require.NoError(t, fetched.Err())
		fetched.EachRecord(func(r *kgo.Record) { all = append(all, r) })
	}
	return all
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
	m := newMirrorProcess(t, "mirror", routeFlags(k.Bootstrap(), k.Bootstrap(), bulky+","+keyless, "--rename", "{topic}.copy")...)
	m.args = append(m.args, "--config", m.file(t, "route: {on: {oversized: dead-letter, refused: skip}, sync: {configs: {exclude: [cleanup.policy]}}}\n"))
	m.start(t)
	for topic, why := range map[string]string{bulky: "MESSAGE_TOO_LARGE", keyless: "INVALID_RECORD"} {
		m.caughtUp(t, topic)
		e := m.awaitEvent(t, "range_skipped", topic, 10*time.Second)
		require.Equal(t, [2]int64{6, 6}, [2]int64{*e.FirstOffset, *e.LastOffset})
		require.Contains(t, e.Reason, why)
		require.Regexp(t, `\b6\b`, m.partitions(t, topic)[0].Reason)
	}
	m.kill(t)
	deadLetters := records(t, k, bulky+".dead-letter", 1)
	require.Equal(t, noise, deadLetters[0].Value)
	headers := map[string]string{}
	for _, h := range deadLetters[0].Headers {
		headers[h.Key] = string(h.Value)
	}
	require.Equal(t, []string{"source", bulky, "0", "6", bulky + ".copy"}, []string{
		headers["causeway.source.cluster"], headers["causeway.source.topic"], headers["causeway.source.partition"], headers["causeway.source.offset"],
		headers["causeway.target.topic"],
	})
	load(t, k, bulky, 0, 10)
	m.start(t)
	m.caughtUp(t, bulky)
	_, listed := get(t, m.api(t)+"/api/v1/dead-letters/"+bulky)
	require.Regexp(t, `^\{"items":\[\{[^}]*"offset":6,[^}]*"reason":"[^"]*MESSAGE_TOO_LARGE[^}]*"bytes":15000\d\d\}\],"next":""\}`, listed)
	require.Contains(t, m.replayDeadLetters(t, bulky), `"put_back":0,"refused":1,`)
	limitBatches(t, k, bulky+".copy", "5242880")
	require.Eventually(t, func() bool { // the broker may acknowledge a config change before applying it
		return strings.Contains(m.replayDeadLetters(t, bulky), `"put_back":1,"refused":0,`)
	}, startTimeout, 200*time.Millisecond)
	require.Contains(t, m.replayDeadLetters(t, bulky), `"put_back":0,"refused":0,`)
	_, listed = get(t, m.api(t)+"/api/v1/dead-letters/"+bulky)
	require.Contains(t, listed, `"items":[]`)
	m.stop(t)
	require.Equal(t, rest, values(t, k, keyless+".copy", 9))
	all := records(t, k, bulky+".copy", 20)
	for i, want := range rest {
		require.Equal(t, want, all[i].Value)
	}
	require.Equal(t, noise, all[19].Value)
	require.Empty(t, all[19].Headers)

	r := newMirrorProcess(t, "raising", routeFlags(k.Bootstrap(), k.Bootstrap(), raised, "--rename", "{topic}.copy")...)
	r.args = append(r.args, "--config", r.file(t, "route: {on: {oversized: raise}}\n"))
	r.start(t)
	r.caughtUp(t, raised)
	require.Contains(t, r.awaitEvent(t, "target_changed", raised, time.Second).Reason, "2097152")
	r.stop(t)
	requireCopy(t, k.Bootstrap(), k.Bootstrap(), raised, raised+".copy", 10)
}

// TestDeletedTopicStopsByPolicy tests the setting "deleted: stop". Deleting a source topic must not halt it. If
// the topic is recreated, it must be mirrored from its first record.
func TestDeletedTopicStopsByPolicy(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	const topic, other = "deleted.stops", "deleted.not"
	m := newMirrorProcess(t, "mirror", routeFlags(k.Bootstrap(), k.Bootstrap(), topic+","+other, "--rename", "{topic}.copy")...)
	m.program = programWithShortTimers
	m.args = append(m.args, "--config", m.file(t, "route: {on: {deleted: stop}}\n"))
	for _, name := range []string{topic, other} {
		k.CreateTopic(t, name, 1, nil)
		load(t, k, name, 0, 100)
	}
	m.start(t)
	m.caughtUp(t, topic)
	admin := kadm.NewClient(k.Client(t))
	deleted, err := admin.DeleteTopic(t.Context(), topic)
	require.NoError(t, errors.Join(err, deleted.Err))
	// This also verifies that the build with short timers is running: the default timer is 30 s.
	m.awaitEvent(t, "topic_deleted", topic, 25*time.Second)
	p := m.partitions(t, topic)
	require.Len(t, p, 1)
	require.Equal(t, []any{"stopped", int64(-1)}, []any{p[0].State, p[0].LagRecords})
	require.NotEmpty(t, p[0].Reason)
	m.awaitCondition(t, status.SourceTopicDeleted)
	_, halts := get(t, m.api(t)+"/api/v1/events?type=partition_halted")
	require.Contains(t, halts, `"items":[]`)
	load(t, k, other, 100, 100)
	m.caughtUp(t, other)

	k.CreateTopic(t, topic, 1, nil)
	load(t, k, topic, 1000, 200)
	m.awaitEvent(t, "topic_recreated", topic, 30*time.Second)
	m.caughtUp(t, topic)
	m.stop(t)
	require.Equal(t, ranges([2]int{0, 100}, [2]int{1000, 1200}), numbers(t, k, topic+".copy", 300))
	requireCopy(t, k.Bootstrap(), k.Bootstrap(), other, other+".copy", 200)
}
