package walkthrough_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kv/bolt"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// TestReadmeCommands runs the README's quick start against in-memory clusters, followed by the diagnostic commands in
// docs/guides/troubleshooting.md and docs/reference/events.md.
func TestReadmeCommands(t *testing.T) {
	t.Parallel()
	source, target := inMemory(t, "a", "orders", "payments.eu"), inMemory(t, "b")
	s := newSite(t, "../README.md", "kafka-a:9092", source, "kafka-b:9092", target)
	require.Equal(t, "make demo", s.Block("demo")[0].Line)
	require.Equal(t, "make test", s.Block("tests")[0].Line)
	// test/nightly/kubernetes runs the commands of the tutorial, and test/real/chart renders the README's values.
	for _, c := range slices.Concat(s.Blocks("kubernetes", 2)...) {
		require.Contains(t, openDocument(t, "tutorials/kubernetes.md").Text, c.Line+"\n")
	}
	s.Block("gateway") // test/sim/journeys runs these two
	s.Block("switch")

	mirror := s.Block("run")[0]
	s.start("mirror", mirror.With("--listen 127.0.0.1:8080"))
	s.step("verify")
	s.awaitReady()
	s.requireOutput(command("causeway status --watch"), "(8 partitions)")
	s.WriteFile("client.properties", "security.protocol=PLAINTEXT\n")
	s.Run(mirror.Replace("causeway run", "causeway check --source-config client.properties --target-config client.properties"))

	file := fmt.Sprintf("route: {source: {name: sjc1, bootstrap: [%q]}, target: {name: dca1, bootstrap: [%q]}, "+
		"topics: {include: [orders, payments.eu]}}\n", source, target)
	s.WriteFile("causeway.yaml", file)
	troubleshooting := openDocument(t, "guides/troubleshooting.md")
	for _, tag := range []string{"intro", "verify", "bundle"} {
		s.Run(troubleshooting.Block(tag)...)
	}
	require.Empty(t, troubleshooting.Unused(), "commands that no test runs")
	s.Run(openDocument(t, "reference/events.md").Block("intro")[0]) // the second command follows events, and prints nothing unless a partition halts

	s.step("dry-run")
	require.Empty(t, s.Unused(), "commands that no test runs")
}

// The mirror of the quick start copies a topic between real brokers, and resumes after a restart.
func TestQuickStartWithAndWithoutAStateDirectory(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	source, target := kafkatest.Shared(t, kafkatest.Kafka3), kafkatest.Shared(t, kafkatest.Kafka4)
	for _, variant := range []string{"kafka", "directory"} {
		t.Run(variant, func(t *testing.T) {
			t.Parallel()
			topic, name := kafkatest.Name(t, "invoices"), kafkatest.Name(t, "mirror")
			source.CreateTopic(t, topic, 2, nil)
			source.CreateTopic(t, topic+".eu", 1, nil) // for the second pattern
			s := newSite(t, "../README.md", "kafka-a:9092", source.Bootstrap()[0], "kafka-b:9092", target.Bootstrap()[0],
				"orders", topic, "payments", topic, "billing", name)
			run := s.Block("run")[0].With("--listen 127.0.0.1:8080 --name " + name) // other tests share the brokers
			if variant == "directory" {
				run = run.With("--state causeway-state")
			}
			load := func(first int) {
				source.Load(t, topic, first, 100)
			}

			load(0)
			mirror := s.start("mirror", run)
			s.step("verify") // waits for the mirror to catch up, then verifies the target
			s.awaitReady()
			mirror.Stop()

			load(100)
			mirror.Start()
			s.step("verify")
			s.awaitReady()
			mirror.Stop()

			source.RequireCopy(t, target, topic, topic, 200)
			require.Equal(t, variant == "directory", bolt.Exists(filepath.Join(mirror.Dir, "causeway-state")))
		})
	}
}
