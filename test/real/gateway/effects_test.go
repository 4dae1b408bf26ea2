package gateway_test

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	st "github.com/causeway-mirror/causeway/test/kit/switchtest"
)

// effect is something other than a pause that has happened to a client. Its value appears in the guide.
type effect string

const (
	pollErrors    effect = "errors" // the consumer got an error, and has continued
	repeated      effect = "repeats"
	skipped       effect = "skips"
	failedSends   effect = "failed sends"
	duplicated    effect = "duplicates"
	reordered     effect = "reordering"
	lost          effect = "lost records"
	reinitialized effect = "recovers" // the transactional producer has aborted, or has been replaced
	notAborted    effect = "aborted records are visible"
	stuck         effect = "stuck"
)

// effects counts the records or the events of each effect.
type effects map[effect]int

// permits reports whether an outcome of the dry run has warned of an effect. Any other effect is worse than the outcome.
// The outcomes are not simply ordered: a transactional producer is promised that it stores nothing twice.
func permits(outcome string, observed effect) bool {
	permitted := map[string][]effect{
		"continues":     {pollErrors},
		"rejoins":       {pollErrors},
		"may_repeat":    {pollErrors, repeated, duplicated, failedSends},
		"reinitializes": {reinitialized, failedSends},
		"may_lose":      {pollErrors, repeated, duplicated, failedSends, lost, skipped},
	}
	promisesNothing := outcome == "unknown" || outcome == "needs_restart" || outcome == "blocks"
	return promisesNothing || slices.Contains(permitted[outcome], observed)
}

// topicLogs has the committed records of each topic. The records of a partition are in the order of their offsets.
type topicLogs map[string][]st.Record

// copies counts how often the topics have each record.
func (l topicLogs) copies(topics []string) map[st.Record]int {
	counts := map[st.Record]int{}
	for _, topic := range topics {
		for _, record := range l[topic] {
			counts[record]++
		}
	}
	return counts
}

// evidence is what a direct client has read before and after a cutover.
type evidence struct {
	before, after topicLogs
	from, to      time.Time // when the two readings began
	// In a failover, the source was dead from failedAt. The report says that the standby has the records in mirrored.
	failedAt time.Time
	mirrored map[st.Record]bool
}

// stranded reports whether an event concerns a record that a failover has left on the source. The report of the failover
// states that loss, so it is no part of a client's outcome.
func (e *evidence) stranded(o st.Observation) bool {
	return o.At.Before(e.failedAt) && !e.mirrored[o.Record]
}

// effectsOn compares the history of a client with the logs.
func (e *evidence) effectsOn(c *st.Client, history st.History) effects {
	found := effects{}
	if c.Produces() {
		e.checkProducer(c, history, found)
	} else {
		e.checkConsumer(c, history, found)
	}
	for _, message := range history.Messages {
		switch {
		case message.At.Before(e.from):
		case strings.HasPrefix(message.Text, "failed"):
			found[stuck]++
		case strings.HasPrefix(message.Text, "recovered"):
			found[reinitialized]++
		case c.Produces():
			found[failedSends]++
		default:
			found[pollErrors]++
		}
	}
	return found
}

func (e *evidence) checkProducer(c *st.Client, history st.History, found effects) {
	before := e.before.copies(c.Topics)
	stored := map[st.Record]int{}
	highest := map[st.Series]int{}
	for _, record := range e.after[c.Topics[0]] {
		stored[record]++
		switch {
		case record.Producer != c.Name || stored[record] <= before[record]:
		case stored[record] > 1:
			found[duplicated]++
		case record.Number < highest[record.Series]:
			found[reordered]++
		case c.Kind == st.Transactional && record.Number%st.AbortEvery == 0:
			found[notAborted]++
		}
		highest[record.Series] = max(highest[record.Series], record.Number)
	}

	for _, ack := range history.Records {
		lostEarlier := ack.At.Before(e.from) && before[ack.Record] == 0
		if stored[ack.Record] == 0 && ack.At.Before(e.to) && !lostEarlier && !e.stranded(ack) {
			found[lost]++
		}
	}
}

func (e *evidence) checkConsumer(c *st.Client, history st.History, found effects) {
	stored := e.after.copies(c.Topics)
	seen := map[st.Record]bool{}
	deliveries := map[st.Record]int{}
	for _, delivery := range history.Records {
		seen[delivery.Record] = true
		if e.stranded(delivery) { // a producer may send the record again
			continue
		}
		deliveries[delivery.Record]++
		// A record that a producer has stored twice is not the consumer's repeat.
		if deliveries[delivery.Record] > max(1, stored[delivery.Record]) && delivery.At.After(e.from) {
			found[repeated]++
		}
	}

	for _, topic := range c.Topics {
		passed := map[int32]bool{} // the consumer has read a later record of the partition
		for _, record := range slices.Backward(e.after[topic]) {
			if seen[record] {
				passed[record.Partition] = true
			} else if passed[record.Partition] {
				found[skipped]++
			}
		}
	}
}

func TestOutcomesPermitOnlyTheirEffects(t *testing.T) {
	t.Parallel()
	for observed, want := range map[effect][]string{
		repeated:      {"may_repeat", "may_lose", "needs_restart"},
		duplicated:    {"may_repeat", "may_lose", "needs_restart"},
		failedSends:   {"may_repeat", "reinitializes", "may_lose", "needs_restart"},
		reinitialized: {"reinitializes", "needs_restart"},
		lost:          {"may_lose", "needs_restart"},
		skipped:       {"may_lose", "needs_restart"},
		reordered:     {"needs_restart"},
		stuck:         {"needs_restart"},
	} {
		outcomes := []string{"", "continues", "rejoins", "may_repeat", "reinitializes", "may_lose", "needs_restart"}
		outcomes = slices.DeleteFunc(outcomes, func(outcome string) bool { return !permits(outcome, observed) })
		require.Equal(t, want, outcomes, observed)
	}
}

func TestEvidenceShowsEachEffect(t *testing.T) {
	t.Parallel()
	record := func(n int) st.Record { return st.Record{Producer: "app", Number: n} }
	for _, tc := range []struct {
		kind        string
		log, events []int
		want        []effect
	}{
		{st.Idempotent, []int{1, 2, 3}, []int{1, 2}, nil},
		{st.Idempotent, []int{1, 3}, []int{1, 2, 3}, []effect{lost}},
		{st.Idempotent, []int{1, 2, 1}, []int{1, 2}, []effect{duplicated}},
		{st.Idempotent, []int{2, 1}, []int{1, 2}, []effect{reordered}},
		{st.Transactional, []int{st.AbortEvery}, nil, []effect{notAborted}},
		{st.Eager, []int{1, 1, 2}, []int{1, 1, 2}, nil},
		{st.Eager, []int{1, 2}, []int{1, 1, 2}, []effect{repeated}},
		{st.Eager, []int{1, 2, 3}, []int{1, 3}, []effect{skipped}},
	} {
		read := evidence{after: topicLogs{}, from: time.Unix(1, 0), to: time.Unix(3, 0)}
		for _, n := range tc.log {
			read.after[eventsTopic] = append(read.after[eventsTopic], record(n))
		}
		var history st.History
		for _, n := range tc.events {
			history.Records = append(history.Records, st.Observation{Record: record(n), At: time.Unix(2, 0)})
		}
		found := read.effectsOn(&st.Client{Name: "app", Kind: tc.kind, Topics: []string{eventsTopic}}, history)
		require.Equal(t, tc.want, slices.Sorted(maps.Keys(found)), "%+v", tc)
	}
}
