package peers_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// purged copies 100 of 1,000 records, and then deletes the source records before offset 600 while the mirror is stopped
// (case C6 in docs/development/guarantee-tests.md).
func purged(t *testing.T, s *caseRun) {
	t.Helper()
	s.create(t, 1, nil, "t")
	s.produce(t, "t", 0, 100)
	s.start(t)
	require.True(t, s.awaitCopy(t, "t", 100))
	s.stop()
	s.produce(t, "t", 100, 900)
	deleted, err := kadm.NewClient(s.source.Client(t)).DeleteRecords(t.Context(), kadm.Offsets{s.topic("t"): {0: {Topic: s.topic("t"), At: 600}}})
	require.NoError(t, err)
	require.NoError(t, deleted.Error())
	s.start(t)
	s.must(s.awaitCopy(t, "t", 500), "the remaining source records are not copied")
	want := texts([][]*kgo.Record{append(s.records(0, 100), s.records(600, 400)...)}, true)
	s.compareWith(t, "t", want, true)
	if s.kind == causeway {
		s.Event = s.event(t, "source_truncated", s.topic("t"))
		s.must(s.event(t, "range_skipped", s.topic("t")) != "", "no event for the skipped range")
	} else {
		s.Event = s.findLog(`(?i)(?:offset|position).*out of range.*` + s.topic("t") + `|` + s.topic("t") + `-0.*out of range`)
	}
	s.must(s.Event != "", "the 500 skipped records are not reported")
	_, partitions := s.api("/api/v1/partitions?limit=1000")
	tasks := ""
	if s.kind == mirrorMaker {
		tasks = s.tasks(t)
		s.note("task state in JMX: %s", tasks)
	}
	s.must(strings.Contains(partitions, "100 to 599") || strings.Contains(tasks, "failed"), "not shown in the status")
}

// recreated deletes a topic while the mirror is stopped, and recreates it with fewer or more records than before (case
// C14 in docs/development/guarantee-tests.md).
func recreated(t *testing.T, s *caseRun) {
	t.Helper()
	fresh := map[string]int{"short": 200, "long": 800}
	s.create(t, 1, nil, "short", "long")
	for topic := range fresh {
		s.produce(t, topic, 0, 500)
	}
	s.start(t)
	for topic := range fresh {
		require.True(t, s.awaitCopy(t, topic, 500))
	}
	s.stop()
	for topic, n := range fresh {
		s.source.RecreateTopic(t, s.topic(topic), 1)
		s.produce(t, topic, 1000, n)
	}
	s.start(t)
	events := map[string]string{}
	for topic, n := range fresh {
		s.awaitCopy(t, topic, int64(500+n))
		before := s.Tally
		s.compareWith(t, topic, texts([][]*kgo.Record{append(s.records(0, 500), s.records(1000, n)...)}, true), true)
		if lost := s.Tally.Loss - before.Loss; lost > 0 {
			s.note("recreated with %d records: %d of them lost", n, lost)
		}
		event := s.event(t, "topic_recreated", s.topic(topic))
		if s.kind == mirrorMaker {
			event = s.findLog(`(?i)` + s.topic(topic) + `\b.*(?:recreated|topic id|out of range)|(?:topic id|out of range).*` + s.topic(topic))
		}
		s.must(event != "", "no report for the topic with %d records", n)
		events[topic] = event
	}
	if s.Event = events["long"]; s.Event == "" {
		s.note("for the topic with 200 records: %s", events["short"])
	}
	if s.kind == mirrorMaker {
		s.note("task state in JMX: %s", s.tasks(t))
	}
}

// grown adds partitions under load (case C16 in docs/development/guarantee-tests.md). It also covers target topics with more or
// fewer partitions than the source.
func grown(t *testing.T, s *caseRun) {
	t.Helper()
	s.NoEvent = true
	s.create(t, 2, nil, "t", "more")
	s.create(t, 4, nil, "fewer")
	s.target.CreateTopic(t, s.topic("more"), 4, nil)
	s.target.CreateTopic(t, s.topic("fewer"), 2, nil)
	s.produce(t, "more", 0, 1000)
	s.produce(t, "fewer", 0, 1000)
	s.produce(t, "t", 0, 1000)
	s.start(t)
	require.True(t, s.awaitCopy(t, "t", 1000))
	admin := kadm.NewClient(s.source.Client(t))
	_, err := admin.CreatePartitions(t.Context(), 4, s.topic("t"))
	require.NoError(t, err)
	began := time.Now()
	target := kadm.NewClient(s.target.Client(t))
	for n := range 20 { // keyed records; a new client discovers the new partitions
		s.produce(t, "t", 1000+100*n, 100)
		testkit.Sleep(t.Context(), often)
	}
	soon := within(t, 30*time.Second, func() bool {
		topics, err := target.ListTopics(t.Context(), s.topic("t"))
		require.NoError(t, err)
		return len(topics[s.topic("t")].Partitions) == 6
	})
	took := time.Since(began)
	s.must(soon && took <= 10*time.Second, "the target has 6 partitions only after %.0f s", took.Seconds())
	s.awaitCopy(t, "t", 3000)
	s.equal(t, "t")
	source := kafkatest.Records(t, s.source.Bootstrap(), s.topic("t"))
	require.Len(t, source, 6)
	require.NotEmpty(t, source[5], "no record in a new partition")
	for _, topic := range []string{"more", "fewer"} { // partitions must map one to one even if the counts differ
		s.awaitCopy(t, topic, 1000)
		s.equal(t, topic)
	}
}
