package faults_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/storetest"
)

// translated is an offset translation in an API response.
type translated struct {
	Topic        string `json:"topic"`
	TargetOffset int64  `json:"target_offset"`
	Exact        bool   `json:"exact"`
	Reason       string `json:"reason"`
}

// translate calls the offset translation API with the given query string.
func (m *mirrorProcess) translate(t *testing.T, query string) (all []translated) {
	t.Helper()
	var list struct {
		Items []translated `json:"items"`
	}
	code, body := get(t, m.api(t)+"/api/v1/offsets/translate?"+query)
	require.Equal(t, http.StatusOK, code, body)
	require.NoError(t, json.Unmarshal([]byte(body), &list))
	return list.Items
}

// requireExact asserts the target offset of each source offset.
func (m *mirrorProcess) requireExact(t *testing.T, topic string, rows map[int64]int64) {
	t.Helper()
	for at, want := range rows {
		got := m.translate(t, fmt.Sprintf("topic=%s&offset=%d", topic, at))
		require.Equal(t, []translated{{topic, want, true, ""}}, got, "%s at %d", topic, at)
	}
}

// removeOffsetMap changes the checkpoint of a stopped process into one that an older release could have written.
func (m *mirrorProcess) removeOffsetMap(t *testing.T, topic string) {
	t.Helper()
	store, err := storetest.OpenDir(m.state())
	require.NoError(t, err)
	p := route.Partition{Topic: topic}
	stored, err := store.Load(t.Context(), []route.Partition{p})
	require.NoError(t, err)
	c := stored[p]
	require.NotZero(t, c.Map)
	c.Map = offsets.Map{}
	require.NoError(t, store.Save(t.Context(), []offsets.Checkpoint{c}))
	require.NoError(t, store.Close())
}

// committed waits until the checkpoint of a one-partition topic reaches the given offset.
func (m *mirrorProcess) committed(t *testing.T, topic string, at int64) {
	t.Helper()
	require.Eventually(t, func() bool {
		p := m.partitions(t, topic)
		return len(p) == 1 && p[0].Committed >= at
	}, 30*time.Second, 50*time.Millisecond, topic)
}

// TestOffsetsAreTranslated resumes a consumer at a translated offset. The consumer must not miss any record. If the
// translation is exact, it must not read any record twice either. The test covers another producer on the target,
// aborted records, and offsets from before a producer epoch bump.
func TestOffsetsAreTranslated(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	const plain, holed, group = "translated.plain", "translated.holed", "translated-readers"
	m := newMirrorProcess(t, "mirror", routeFlags(k.Bootstrap(), k.Bootstrap(), plain+","+holed, "--rename", "{topic}.copy", "--commit-interval", "300ms")...)
	k.CreateTopic(t, plain, 1, nil)
	k.CreateTopic(t, holed, 1, nil)
	load(t, k, plain, 0, 100)
	transact(t, k, holed, ranges([2]int{0, 50}), kgo.TryCommit)     // offsets 0 to 49, then a commit marker
	transact(t, k, holed, ranges([2]int{1000, 1010}), kgo.TryAbort) // offsets 51 to 60, then an abort marker
	transact(t, k, holed, ranges([2]int{50, 70}), kgo.TryCommit)    // offsets 62 to 81, then a commit marker
	m.start(t)
	m.caughtUp(t, plain)
	load(t, k, plain+".copy", 5000, 7) // records from another producer
	load(t, k, plain, 100, 200)
	m.caughtUp(t, plain)
	m.caughtUp(t, holed)
	m.committed(t, plain, 300)
	m.committed(t, holed, 83)
	m.requireExact(t, plain, map[int64]int64{0: 0, 57: 57, 99: 99, 100: 107, 255: 262, 299: 306, 300: 307})
	holedRows := map[int64]int64{0: 0, 49: 49, 50: 50, 55: 50, 62: 50, 80: 68, 82: 70, 83: 70}
	m.requireExact(t, holed, holedRows)
	m.stop(t)
	m.removeOffsetMap(t, holed) // the same results must now come from reading the logs
	m.start(t)
	m.caughtUp(t, holed)
	m.caughtUp(t, plain)
	m.requireExact(t, holed, holedRows)
	ahead := m.translate(t, "topic="+plain+"&offset=400")
	require.Equal(t, []translated{{plain, 307, false, ahead[0].Reason}}, ahead)
	require.NotEmpty(t, ahead[0].Reason)

	var commits kadm.Offsets
	commits.AddOffset(plain, 0, 150, -1)
	commits.AddOffset(holed, 0, 63, -1)
	require.NoError(t, kadm.NewClient(k.Client(t)).CommitAllOffsets(t.Context(), group, commits))
	require.Equal(t, []translated{{holed, 51, true, ""}, {plain, 157, true, ""}}, m.translate(t, "group="+group))
	shown, err := exec.CommandContext(t.Context(), program, "offsets", "translate", "--group", group, "--api", m.api(t)).CombinedOutput()
	require.NoError(t, err, string(shown))
	require.Regexp(t, `translated\.plain-0 +150 +translated\.plain\.copy-0 +157 +exact\n`, string(shown))

	m.reset(t, plain, "250") // mirrors the records from offset 250 again, in a new producer epoch
	m.awaitEvent(t, "checkpoint_overridden", plain, 30*time.Second)
	m.caughtUp(t, plain)
	m.committed(t, plain, 300)
	require.EqualValues(t, 357, recordsOf(t, k, plain+".copy"))
	require.Equal(t, []translated{{plain, 337, true, ""}}, m.translate(t, "topic="+plain+"&offset=280"))
	require.Equal(t, []translated{{plain, 157, true, ""}}, m.translate(t, "topic="+plain+"&offset=150"))
	var before kadm.Offsets
	before.AddOffset(plain, 0, 20, -1)
	_, err = kadm.NewClient(k.Client(t)).DeleteRecords(t.Context(), before)
	require.NoError(t, err)
	require.Equal(t, []translated{{plain, 5, true, ""}}, m.translate(t, "topic="+plain+"&offset=5"), "the target still has the record")
	m.stop(t)
}

// The offset map must be complete after kill -9, when the takeover finds records that no checkpoint covers. It must
// then be usable by a process that has never reached the source.
func TestOffsetsAreTranslatedWithoutTheSource(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	topic, source := kafkatest.Name(t, "transactions"), k.Broker(0).Proxy()
	m := newMirrorProcess(t, "mirror", routeFlags([]string{source.Addr()}, k.Bootstrap(), topic, "--rename", "{topic}.copy")...)
	k.CreateTopic(t, topic, 1, nil)
	transact(t, k, topic, ranges([2]int{0, 5}), kgo.TryCommit)      // offsets 0 to 4, then a commit marker
	transact(t, k, topic, ranges([2]int{1000, 1003}), kgo.TryAbort) // offsets 6 to 8, then an abort marker
	transact(t, k, topic, ranges([2]int{5, 9}), kgo.TryCommit)      // offsets 10 to 13, then a commit marker
	m.start(t, "--commit-interval", "1m")
	m.caughtUp(t, topic)
	m.kill(t)
	transact(t, k, topic, ranges([2]int{9, 12}), kgo.TryCommit) // offsets 15 to 17, then a commit marker
	m.start(t, "--commit-interval", "300ms")
	m.committed(t, topic, 19)
	source.Refuse()
	rows := map[int64]int64{0: 0, 4: 4, 5: 5, 7: 5, 11: 6, 14: 9, 17: 11, 19: 12}
	m.requireExact(t, topic, rows)
	m.kill(t)
	m.start(t)
	require.Eventually(t, func() bool {
		code, _ := get(t, m.api(t)+"/api/v1/offsets/translate?offset=0&topic="+topic)
		return code == http.StatusOK
	}, startTimeout, 50*time.Millisecond)
	m.requireExact(t, topic, rows)
}
