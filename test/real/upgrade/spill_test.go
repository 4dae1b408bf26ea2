package upgrade_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const spilled = "spilled" // the topic, and the step whose records only the spill files have

func startSpilling(t *testing.T, on sites, release programs) *harness.Process {
	t.Helper()
	p := harness.NewProcess(t, "spill", release.path("causeway"), "run", "--state", filepath.Join(on.dir, "spill-state"))
	p.Configure(fmt.Sprintf(`
route:
  source: {name: spill-a, bootstrap: [%s]}
  target: {name: spill-b, bootstrap: [%s]}
  topics: {include: [%s]}
worker: {spill: {max_bytes: 64MiB, memory_capacity: 0}}
server: {listen: "127.0.0.1:0"}
`, on.a.Bootstrap()[0], on.b.Bootstrap()[0], spilled))
	p.Start()
	return p
}

// recordSpill kills a process during an outage of the target, after which the source deletes the spilled records.
func recordSpill(t *testing.T, on sites, release programs) {
	t.Helper()
	source := kafkatest.NewSite(t, on.a.Bootstrap())
	on.a.CreateTopic(t, spilled, partitions, map[string]string{"retention.ms": "-1"})
	write(source, spilled, first)
	p := startSpilling(t, on, release)
	awaitSteps(t, kafkatest.NewSite(t, on.b.Bootstrap()), spilled, first)
	p.API().AwaitCaughtUp(spilled)

	require.NoError(t, on.b.Broker(0).Stop())
	write(source, spilled, spilled)
	var before kadm.Offsets
	for partition := range int32(partitions) {
		pattern := filepath.Join(on.dir, "spill-state", "spill", fmt.Sprint(spilled, "-", partition), "*.spill")
		testkit.AwaitTrue(t, func() bool { return hasFileWith(t, pattern, spilled+"/") }, "no file %s has the records", pattern)
		before.Add(kadm.Offset{Topic: spilled, Partition: partition, At: 2 * recordsOfStep})
	}
	p.Kill()

	results, err := source.Admin.DeleteRecords(t.Context(), before)
	require.NoError(t, err)
	require.NoError(t, results.Error())
}

func hasFileWith(t *testing.T, pattern, text string) bool {
	t.Helper()
	paths, err := filepath.Glob(pattern)
	require.NoError(t, err)
	return slices.ContainsFunc(paths, func(path string) bool {
		content, _ := os.ReadFile(path)
		return bytes.Contains(content, []byte(text))
	})
}

func resumeSpill(t *testing.T, on sites, release programs) {
	t.Helper()
	write(kafkatest.NewSite(t, on.a.Bootstrap()), spilled, stopped)
	p := startSpilling(t, on, release)
	awaitSteps(t, kafkatest.NewSite(t, on.b.Bootstrap()), spilled, first, spilled, stopped)
	p.Stop()
}
