package journeys

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// The real program runs the README's commands between real brokers, which other tests use at the same time.
func TestReadmeMirrorAndFailoverOnRealBrokers(t *testing.T) {
	testkit.NotShort(t)
	source, target := kafkatest.Shared(t, kafkatest.Kafka3), kafkatest.Shared(t, kafkatest.Kafka4)
	topic, group := kafkatest.Name(t, "invoices"), kafkatest.Name(t, "readers")
	source.CreateTopic(t, topic, 1, nil)
	source.CreateTopic(t, topic+".eu", 1, nil) // for the second pattern
	a, b := kafkatest.NewSite(t, source.Bootstrap()), kafkatest.NewSite(t, target.Bootstrap())
	a.Produce(topic, "read", "unread")
	a.Commit(group, topic, 0, 1)

	api := harness.FreeAddress(t)
	readme := harness.OpenDocument(t, "README.md", "kafka-a:9092", source.ProxyBootstrap()[0],
		"kafka-b:9092", target.Bootstrap()[0], "orders", topic, "payments", topic, "billing", group, "127.0.0.1:8080", api)
	readme.Env = []string{"CAUSEWAY_API=http://" + api}
	run := readme.Block("run")[0].With("--name " + kafkatest.Name(t, "mirror"))
	readme.Start("mirror", run.With("--listen "+api)).StopAtEnd()
	readme.Start("second mirror", run.With("--listen "+harness.FreeAddress(t))).StopAtEnd()
	readme.Run(readme.Block("verify")...)
	b.AwaitCommitted(group, topic, 0, 1)

	dryRun := readme.Block("dry-run")[0]
	awaitDryRun := func(line string, refusedAsReachable bool) { // the processes take a moment to notice a change of the source
		testkit.Await(t, func() error {
			result := readme.Try(line)
			if strings.Contains(result.Stdout+result.Stderr, "--accept source_reachable") != refusedAsReachable {
				return errors.New(result.String())
			}
			return result.Err()
		})
	}
	awaitDryRun(dryRun.Line, true)
	link := source.Broker(0).Proxy()
	link.Refuse()
	a.Produce(topic, "stranded")
	awaitDryRun(dryRun.Line, false)
	readme.Run(dryRun.Replace("--dry-run", "--yes"))
	require.Equal(t, []string{"read", "unread"}, b.Values(topic))
	require.EqualValues(t, 1, b.Committed(group, topic, 0))

	b.Produce(topic, "new")
	require.NoError(t, link.Heal())
	_, failback, _ := strings.Cut(readme.Text, "`causeway failback ")
	failback, _, _ = strings.Cut(failback, "`")
	testkit.Await(t, func() error { return readme.Try("causeway failback --dry-run").Err() })
	readme.Try("causeway failback --yes " + failback).OK(t)
	a.AwaitValues(topic, []string{"read", "unread", "stranded", "new"})
	require.Equal(t, 1, strings.Count(readme.ReadFile("stranded.jsonl"), "\n"))
}
