package walkthrough_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

const (
	routesGuide = "guides/routes.md"
	// ownDeployment are the flags with which a documented mirror of twoSites shares no state and no port with another test.
	ownDeployment = "--name dr-mirror --listen 127.0.0.1:8080"
)

// TestTopicRulesGuide follows "Topic rules" in docs/guides/routes.md, and then fails the renamed topics over and back.
func TestTopicRulesGuide(t *testing.T) {
	t.Parallel()
	s := newTwoSites(t, routesGuide, "shop", "    rules:\n", "    discover_interval: 500ms\n    rules:\n")
	sjc1 := kafkatest.NewSite(t, s.sjc1.Bootstrap())
	dca1 := kafkatest.NewSite(t, s.dca1.Bootstrap())

	topics := []struct{ source, target, retention string }{
		{"prod." + s.topic + "-orders", s.topic + "-orders", "604800000"},
		{s.topic + "-logs", s.topic + "-logs", "86400000"},
		{"prod." + s.topic + "-late-logs", s.topic + "-late-logs", "86400000"},
	}
	written := map[string][]string{} // by source topic
	produce := func(site *kafkatest.Site, name, source string, count int) {
		for range count {
			value := fmt.Sprintf("%s-%d", source, len(written[source]))
			site.Produce(name, value)
			written[source] = append(written[source], value)
		}
	}
	// The first three records are deleted, so the offsets of the two clusters differ.
	create := func(name string) {
		s.sjc1.CreateTopic(t, name, 1, nil)
		sjc1.Produce(name, "a", "b", "c")
		s.sjc1.DeleteRecords(t, name, 3)
		produce(sjc1, name, name, 10)
		sjc1.Commit(s.group, name, 0, 3+4)
	}

	create(topics[0].source)
	create(topics[1].source)
	start := s.Block("rules")
	report := s.Run(start[0].With(ownDeployment))
	require.Regexp(t, `"`+topics[0].target+`" for topic `+topics[0].source+`: rules\[0\]`, report)
	s.start("mirror", start[1].With(ownDeployment))
	dca1.AwaitValues(topics[0].target, written[topics[0].source])

	create(topics[2].source)
	for _, topic := range topics {
		dca1.AwaitValues(topic.target, written[topic.source])
		dca1.AwaitCommitted(s.group, topic.target, 0, 4)
		require.Equal(t, topic.retention, s.dca1.TopicConfig(t, topic.target, "retention.ms"))
	}
	s.awaitReady()

	link := s.sjc1.Broker(0).Proxy()
	link.Refuse()
	s.Run(command("causeway failover --to dca1 --yes"))
	for _, topic := range topics {
		require.EqualValues(t, 4, dca1.Committed(s.group, topic.target, 0))
		produce(dca1, topic.target, topic.source, 5)
		dca1.Commit(s.group, topic.target, 0, 12)
	}

	require.NoError(t, link.Heal())
	s.awaitAPI("/api/v1/promotions", `"stranded":0`)
	s.Run(command("causeway failback --yes"))
	s.Run(command("causeway promote --to sjc1 --reverse --yes"))
	s.Run(command("causeway wait"))
	s.Run(command("causeway verify --config rules.yaml"))
	for _, topic := range topics {
		require.Equal(t, written[topic.source], sjc1.Values(topic.source))
		require.Equal(t, written[topic.source], dca1.Values(topic.target))
		require.EqualValues(t, 3+12, sjc1.Committed(s.group, topic.source, 0))
		require.Equal(t, "604800000", s.sjc1.TopicConfig(t, topic.source, "retention.ms"))
	}

	listed, err := sjc1.Admin.ListTopics(t.Context())
	require.NoError(t, err)
	require.NotContains(t, listed.Names(), topics[0].target)
	require.NotContains(t, listed.Names(), "prod."+topics[1].source)

	// TestTwoWayMirrorSurvivesAKill runs these blocks.
	require.Equal(t, []string{"two-way-start", "two-way-move"}, s.Unused(), "commands that no test runs")
}

// The journey several-routes runs the commands of that section, with the same routes.
func TestFileWithSeveralRoutesIsValid(t *testing.T) {
	t.Parallel()
	newSite(t, routesGuide).Run(command("causeway config validate --config routes.yaml"))
}
