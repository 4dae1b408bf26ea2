package upgrade_test

import (
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// firstRolling is the earliest commit that can run in one deployment with the current programs.
const firstRolling = "16bf4454"

// TestRollingUpgradeCopiesEachRecordOnce replaces one process at a time under load, and then rolls back in the same way.
func TestRollingUpgradeCopiesEachRecordOnce(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	source := kafkatest.Shared(t, kafkatest.Kafka3)
	target := kafkatest.Shared(t, kafkatest.Kafka4)
	release := build(t, firstRolling)
	for _, backend := range []string{"kafka", "zookeeper"} {
		t.Run(backend, func(t *testing.T) {
			t.Parallel()
			topic := kafkatest.Name(t, "orders")
			source.CreateTopic(t, topic, 6, nil)
			processes := newFleet(t, backend, release, routeOf(source, target, topic))

			const perStep = 200
			feed := harness.StartFeed(t, source, func(step int) kafkatest.LoadOptions {
				return kafkatest.LoadOptions{Topic: topic, First: step * perStep, Records: perStep, Rate: 1000}
			})
			awaitProgress := func(p *harness.Process) {
				p.API().AwaitBody("/startupz", http.StatusOK)
				awaitWorkers(t, processes[0].API(), 2)
				target.AwaitGrowth(t, topic)
			}
			for _, p := range processes {
				p.Start()
			}
			awaitProgress(processes[0])

			for _, next := range []programs{current, release} {
				for _, p := range processes {
					replace(p, next)
					awaitProgress(p)
				}
				testkit.Await(t, func() error { return command(t, next, processes[0].API(), "status").Err() })
			}

			written := feed.End()
			processes[0].API().AwaitCaughtUp(topic)
			diff := kafkatest.Compare(t, source.Bootstrap(), target.Bootstrap(), topic, topic)
			require.True(t, diff.Equal(), "%s", diff)
			require.Equal(t, written, diff.Records)
		})
	}
}

func routeOf(source, target *kafkatest.Cluster, topic string) string {
	return fmt.Sprintf(`
route:
  source: {name: %[1]s-a, bootstrap: [%[2]s]}
  target: {name: %[1]s-b, bootstrap: [%[3]s]}
  topics: {include: [%[1]s]}
`, topic, source.Bootstrap()[0], target.Bootstrap()[0])
}

// replace stops a process, and starts the same program of another release with some more arguments.
func replace(p *harness.Process, next programs, more ...string) {
	p.Stop()
	p.Args[0] = next.path(filepath.Base(p.Args[0]))
	p.Start(more...)
}

// newFleet returns two workers and two controllers in the order of an upgrade. With Kafka, each process has both roles.
func newFleet(t *testing.T, backend string, release programs, route string) (processes []*harness.Process) {
	t.Helper()
	name := kafkatest.Name(t, "mirror")
	add := func(id, config string, line ...string) {
		line[0] = release.path(line[0])
		p := harness.NewProcess(t, id, line...)
		p.Configure(route + config + fmt.Sprintf("\nserver: {listen: %q}\n", harness.FreeAddress(t)))
		processes = append(processes, p)
	}

	if backend == "kafka" {
		for _, id := range []string{"p1", "p2"} {
			add(id, "", "causeway", "run", "--name", name, "--id", id)
		}
		return processes
	}
	shared := fmt.Sprintf("coordination: {zookeeper: %q, cluster: %[2]s}\noffsets: {group: %[2]s}\n",
		kafkatest.SharedZooKeeper(t).Addr(), name)
	for _, id := range []string{"c1", "c2"} {
		add(id, shared+"controller: {id: "+id+"}", "causeway-controller")
	}
	for _, id := range []string{"w1", "w2"} {
		add(id, shared+"worker: {id: "+id+"}", "causeway-worker")
	}
	return processes
}

// awaitWorkers waits until a number of workers are active.
func awaitWorkers(t *testing.T, api harness.API, count int) {
	t.Helper()
	testkit.Await(t, func() error {
		var listed struct{ Items []struct{ State string } }
		response := api.Get("/api/v1/workers")
		if err := response.Decode(&listed); err != nil {
			return err
		}
		inactive := func(worker struct{ State string }) bool { return worker.State != "active" }
		if len(slices.DeleteFunc(listed.Items, inactive)) != count {
			return fmt.Errorf("the workers are %s", response.Body)
		}
		return nil
	})
}
