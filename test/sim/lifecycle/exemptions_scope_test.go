package lifecycle

// These tests show where the widest exemptions end. A scenario can show only that an exemption is wide enough.

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// newEmptyWorld returns a model without clusters and processes.
func newEmptyWorld(t *testing.T, options ...string) *world {
	t.Helper()
	a, b := &site{name: "a"}, &site{name: "b"}
	a.other = b
	b.other = a
	return &world{
		t: t, options: options, model: newModel(a), sites: [2]*site{a, b},
		logs: processLogs{tap: &wiretap{}}, exempted: map[exemptFlaw]bool{},
	}
}

func TestDuplicateAfterACrashNeedsItsEvent(t *testing.T) {
	w := newEmptyWorld(t, "compacted")
	w.crashed = true
	crash := time.Date(2000, 1, 1, 0, 1, 0, 0, time.UTC)
	duplicate := func(partition int, offset int64, sent time.Time) flaw {
		r := &record{origin: w.sites[0], sent: sent, highestOffset: map[*site]int64{w.sites[0]: offset}}
		return flaw{topic: w.topics[0], partition: partition, site: w.sites[1], record: r}
	}
	before := crash.Add(-time.Second)
	require.False(t, w.exempt("duplicate", duplicate(0, 5, before)), "without an event")

	fmt.Fprintln(&w.logs, "2000-01-01T00:01:00.000Z [WARN]  event: type=duplicates_possible route=default",
		"topic=t1 partition=0 first_offset=5 last_offset=5 reason=unmatched")
	announced := duplicate(0, 5, before)
	require.True(t, w.exempt("duplicate", announced))
	require.True(t, w.exempt("duplicate", announced))
	require.False(t, w.exempt("duplicate", duplicate(1, 5, before)), "in another partition")
	require.False(t, w.exempt("duplicate", duplicate(0, 4, before)), "before the checkpoint")
	require.False(t, w.exempt("duplicate", duplicate(0, 9, crash.Add(time.Second))), "after the takeover")
	require.Equal(t, exemptionCounts{"duplicate-after-crash": 1}, w.countExemptions())
}

func TestAcceptedRiskOfAGroupCoversNoOther(t *testing.T) {
	w := newEmptyWorld(t)
	skip := func(accepted, group string, partition int) bool {
		w.accepted = []string{accepted}
		c := &cutover{
			kind:         promote,
			subjects:     map[string][]string{accepted: {"g1"}},
			skipsNothing: map[string]map[partitionID]bool{"g1": {{"t1", 1}: true}},
		}
		return w.exempt("group-skips/promote", flaw{topic: w.topics[0], partition: partition, subject: group, cutover: c})
	}
	require.True(t, skip(groupSkips, "g1", 0))
	require.False(t, skip(groupRepeats, "g1", 0), "another risk")
	require.False(t, skip(groupSkips, "g2", 0), "another group")
	require.False(t, skip(groupSkips, "g1", 1), "a partition without that risk")
}

func TestWarningOfALossCoversOnlyItsPartitions(t *testing.T) {
	w := newEmptyWorld(t)
	c := &cutover{kind: failover, subjects: map[string][]string{"log_truncated": {"t1-0"}, "topic_settings_lost": {"t2"}}}
	at := func(topic string, partition int) flaw {
		return flaw{topic: w.topicNamed(topic), partition: partition, record: &record{}, cutover: c}
	}
	require.True(t, w.exempt("lost-record/failover", at("t1", 0)))
	require.False(t, w.exempt("lost-record/failover", at("t1", 1)), "another partition")
	require.False(t, w.exempt("lost-record/failover", at("t2", 0)), "another topic")
	require.False(t, w.exempt("hides-shifted-record/failover", at("t1", 0)), "another flaw")
}
