package walkthrough_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// TestRunGuide follows docs/guides/deploy.md from Kafka 3 to Kafka 4. The same deployment then follows
// docs/guides/operations.md: it recovers from a deleted state topic, and is upgraded.
func TestRunGuide(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	source, target := kafkatest.Shared(t, kafkatest.Kafka3), kafkatest.Shared(t, kafkatest.Kafka4)
	topic, name := kafkatest.Name(t, "orders"), kafkatest.Name(t, "mirror")
	s := newSite(t, "guides/deploy.md", "kafka-a:9092", source.Bootstrap()[0], "kafka-b:9092", target.Bootstrap()[0],
		"orders", topic, "billing", name, "sjc1-dca1", name)
	s.useToken()
	operations := openDocument(t, "guides/operations.md")
	source.CreateTopic(t, topic, 2, nil)
	source.Load(t, topic, 0, 100)
	s.step("check")

	// Another program may use the default port, so the processes use free ports and print their addresses.
	launch := func(name string, step harness.Step) *harness.Process {
		p := s.start(name, step.With("--listen 127.0.0.1:0"))
		s.api = p.API()
		s.Env = append(s.Env, "CAUSEWAY_API="+s.api.URL)
		s.Replace("http://127.0.0.1:8080", s.api.URL)
		return p
	}
	run := s.Block("start")[0]
	// test/sim/journeys runs the commands whose output the pages show.
	verify := []harness.Step{command("causeway wait"), command("causeway verify --config causeway.yaml")}
	first, second := launch("first", run), launch("second", run)
	s.awaitAPI("/api/v1/status", `"workers":2`)
	s.api.AwaitCaughtUp("")
	s.Run(verify...)
	s.Run(command("causeway backup --file backup.json"))

	target.DeleteTopic(t, "__causeway-state-"+name)
	const hint = "docs/guides/operations.md#repair-the-state-topic"
	s.api.AwaitBody("/readyz", http.StatusServiceUnavailable, hint)
	s.awaitAPI("/api/v1/status", hint)
	first.AwaitLog(hint)
	first.Stop()
	second.Stop()

	// A plain restart creates an empty state topic, and must not copy anything again.
	source.Load(t, topic, 100, 100)
	restarted := launch("restarted", run)
	s.awaitAPI("/api/v1/status", `"halted":2`)
	restarted.Stop()
	require.EqualValues(t, 100, target.RecordCount(t, topic))

	recovered := launch("recovered", operations.Block("recover")[0])
	s.api.AwaitCaughtUp("")
	s.Run(verify...)
	recovered.Stop()

	// The backup is now older than the producer epoch of the partitions.
	target.DeleteTopic(t, "__causeway-state-"+name)
	source.Load(t, topic, 200, 100)
	recovered = launch("restored", operations.Block("await")[0])
	s.Run(operations.Block("restore")...)
	source.RequireCopy(t, target, topic, topic, 1)
	recovered.Stop()

	old := []*harness.Process{launch("host-1", run), launch("host-2", run)}
	s.api.AwaitCaughtUp("")

	check := operations.Block("upgrade")
	for i, process := range old {
		source.Load(t, topic, 300+100*i, 100)
		process.Stop()
		launch(process.Name+"-upgraded", run)
		s.Run(check...)
	}
	s.Run(verify...)
	require.EqualValues(t, 500, target.RecordCount(t, topic))
	require.Empty(t, s.Unused(), "commands that no test runs")
	requireRunExceptSections(t, operations, "remove-", "format-1") // test/real/upgrade runs the second
}
