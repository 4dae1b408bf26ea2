package faults_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

// translated is an offset translation in an API response.
type translated struct {
	Topic        string `json:"topic"`
	TargetOffset int64  `json:"target_offset"`
	Exact        bool   `json:"exact"`
	Reason       string `json:"reason"`
}

// translate calls the offset translation API with the given query string. The first attempt must succeed.
func translate(t *testing.T, m *harness.Process, query string) []translated {
	t.Helper()
	var list struct{ Items []translated }
	require.NoError(t, m.API().Get("/api/v1/offsets/translate?"+query).Decode(&list))
	return list.Items
}

// requireExact asserts the target offset of each source offset.
func requireExact(t *testing.T, m *harness.Process, topic string, rows map[int64]int64) {
	t.Helper()
	for at, want := range rows {
		got := translate(t, m, fmt.Sprintf("topic=%s&offset=%d", topic, at))
		require.Equal(t, []translated{{topic, want, true, ""}}, got, "%s at %d", topic, at)
	}
}

// TestOffsetsAreTranslated resumes a consumer at a translated offset. The consumer must not miss any record. If the
// translation is exact, it must not read any record twice either. The test covers another producer on the target,
// aborted records, and offsets from before a producer epoch bump.
func TestOffsetsAreTranslated(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	const plain, holed, group = "translated.plain", "translated.holed", "translated-readers"
	m := mirrorWithin(t, k, plain+","+holed, "--commit-interval", "300ms")
	k.CreateTopic(t, plain, 1, nil)
	k.CreateTopic(t, holed, 1, nil)
	k.Load(t, plain, 0, 100)
	transact(t, k, holed, ranges([2]int{0, 50}), kgo.TryCommit)     // offsets 0 to 49, then a commit marker
	transact(t, k, holed, ranges([2]int{1000, 1010}), kgo.TryAbort) // offsets 51 to 60, then an abort marker
	transact(t, k, holed, ranges([2]int{50, 70}), kgo.TryCommit)    // offsets 62 to 81, then a commit marker
	m.Start()
	m.API().AwaitCaughtUp(plain)
	k.Load(t, plain+".copy", 5000, 7) // records from another producer
	k.Load(t, plain, 100, 200)
	m.API().AwaitCaughtUp(plain)
	m.API().AwaitCaughtUp(holed)
	awaitCheckpoint(m, plain, 300)
	awaitCheckpoint(m, holed, 83)
	requireExact(t, m, plain, map[int64]int64{0: 0, 57: 57, 99: 99, 100: 107, 255: 262, 299: 306, 300: 307})
	holedRows := map[int64]int64{0: 0, 49: 49, 50: 50, 55: 50, 62: 50, 80: 68, 82: 70, 83: 70}
	requireExact(t, m, holed, holedRows)
	m.Stop()
	// An older release has stored no offset map. The same results must then come from reading the logs.
	editCheckpoint(t, m, holed, func(c *offsets.Checkpoint) {
		require.NotZero(t, c.Map)
		c.Map = offsets.Map{}
	})
	m.Start()
	m.API().AwaitCaughtUp(holed)
	m.API().AwaitCaughtUp(plain)
	requireExact(t, m, holed, holedRows)
	ahead := translate(t, m, "topic="+plain+"&offset=400")
	require.Equal(t, []translated{{plain, 307, false, ahead[0].Reason}}, ahead)
	require.NotEmpty(t, ahead[0].Reason)

	k.CommitOffset(t, group, plain, 150)
	k.CommitOffset(t, group, holed, 63)
	require.Equal(t, []translated{{holed, 51, true, ""}, {plain, 157, true, ""}}, translate(t, m, "group="+group))
	shown := m.API().CLI("offsets", "translate", "--group", group).OK(t)
	require.Regexp(t, `translated\.plain-0 +150 +translated\.plain\.copy-0 +157 +exact\n`, shown)

	reset(m, plain, "250") // mirrors the records from offset 250 again, in a new producer epoch
	m.API().AwaitEvent("checkpoint_overridden", plain)
	m.API().AwaitCaughtUp(plain)
	awaitCheckpoint(m, plain, 300)
	require.EqualValues(t, 357, k.RecordCount(t, plain+".copy"))
	require.Equal(t, []translated{{plain, 337, true, ""}}, translate(t, m, "topic="+plain+"&offset=280"))
	require.Equal(t, []translated{{plain, 157, true, ""}}, translate(t, m, "topic="+plain+"&offset=150"))
	k.DeleteRecords(t, plain, 20)
	require.Equal(t, []translated{{plain, 5, true, ""}}, translate(t, m, "topic="+plain+"&offset=5"), "the target still has the record")
	m.Stop()
}

// The offset map must be complete after kill -9, when the takeover finds records that no checkpoint covers. It must
// then be usable by a process that has never reached the source.
func TestOffsetsAreTranslatedWithoutTheSource(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	topic, source := kafkatest.Name(t, "transactions"), k.Broker(0).Proxy()
	m := newMirror(t, "mirror", routeFlags([]string{source.Addr()}, k.Bootstrap(), topic, "--rename", "{topic}.copy")...)
	k.CreateTopic(t, topic, 1, nil)
	transact(t, k, topic, ranges([2]int{0, 5}), kgo.TryCommit)      // offsets 0 to 4, then a commit marker
	transact(t, k, topic, ranges([2]int{1000, 1003}), kgo.TryAbort) // offsets 6 to 8, then an abort marker
	transact(t, k, topic, ranges([2]int{5, 9}), kgo.TryCommit)      // offsets 10 to 13, then a commit marker
	m.Start("--commit-interval", "1h")
	m.API().AwaitCaughtUp(topic)
	m.Kill()
	transact(t, k, topic, ranges([2]int{9, 12}), kgo.TryCommit) // offsets 15 to 17, then a commit marker
	m.Start("--commit-interval", "300ms")
	awaitCheckpoint(m, topic, 19)
	source.Refuse()
	rows := map[int64]int64{0: 0, 4: 4, 5: 5, 7: 5, 11: 6, 14: 9, 17: 11, 19: 12}
	requireExact(t, m, topic, rows)
	m.Kill()
	m.Start()
	m.API().Body("/api/v1/offsets/translate?offset=0&topic=" + topic) // waits until the process has started
	requireExact(t, m, topic, rows)
}
