package upgrade_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// These tests run the programs of format 1, whose build takes minutes because they have other versions of the libraries.
const format1 = "b92e7c34"

func TestNewProcessExitsWhileAProcessOfFormat1Runs(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	source := kafkatest.Shared(t, kafkatest.Kafka3)
	target := kafkatest.Shared(t, kafkatest.Kafka4)
	release := build(t, format1)
	for _, backend := range []string{"kafka", "zookeeper"} {
		t.Run(backend, func(t *testing.T) {
			t.Parallel()
			onA := kafkatest.NewSite(t, source.Bootstrap())
			onB := kafkatest.NewSite(t, target.Bootstrap())
			topic := kafkatest.Name(t, "orders")
			source.CreateTopic(t, topic, partitions, nil)
			write(onA, topic, first)
			processes := newFleet(t, backend, release, routeOf(source, target, topic))
			for _, p := range processes {
				p.Start()
			}
			awaitSteps(t, onB, topic, first)

			replace(processes[0], current)
			require.NotZero(t, processes[0].AwaitExit())
			require.Contains(t, processes[0].Log(), "stop all processes of the earlier release")
			write(onA, topic, stopped)
			awaitSteps(t, onB, topic, first, stopped)

			for _, p := range processes[1:] {
				replace(p, current)
			}
			processes[0].Start()
			write(onA, topic, upgraded)
			awaitSteps(t, onB, topic, first, stopped, upgraded)
		})
	}
}

// TestConvertedStateReturnsToFormat1 runs the commands of the guide after a round trip and a promote.
func TestConvertedStateReturnsToFormat1(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	harness.Needs(t, "jq")
	source := kafkatest.Shared(t, kafkatest.Kafka3)
	target := kafkatest.Shared(t, kafkatest.Kafka4)
	onA := kafkatest.NewSite(t, source.Bootstrap())
	onB := kafkatest.NewSite(t, target.Bootstrap())
	release := build(t, format1)
	topic := kafkatest.Name(t, "orders")
	source.CreateTopic(t, topic, partitions, nil)
	write(onA, topic, first)

	address := harness.FreeAddress(t)
	api := harness.NewAPI(t, address)
	mirror := harness.NewProcess(t, "mirror", release.path("causeway"), "run", "--listen", address)
	mirror.Configure(routeOf(source, target, topic))
	state := t.TempDir()
	await := func(with programs, args ...string) {
		testkit.Await(t, func() error { return command(t, with, api, args...).Err() })
	}
	mirror.Start("--state", state)
	awaitSteps(t, onB, topic, first)
	await(release, "promote", "--to", topic+"-b", "--reverse", "--yes")
	await(release, "promote", "--to", topic+"-a", "--reverse", "--yes")
	await(release, "promote", "--to", topic+"-b", "--yes")
	write(onB, topic, standby)

	replace(mirror, current, "--state", state)
	await(current, "status")
	guide := harness.OpenDocument(t, "docs/guides/operations.md")
	dir := t.TempDir()
	env := []string{"CAUSEWAY_API=" + api.URL, "PATH=" + filepath.Dir(testkit.Program(t, "causeway")) + ":" + os.Getenv("PATH")}
	harness.Command{Line: []string{"sh", "-ec", guide.Scripts("format-1")[0]}, Dir: dir, Env: env}.Run(t).OK(t)

	replace(mirror, release, "--state", t.TempDir(), "--await-restore")
	await(release, "restore", filepath.Join(dir, "format-1.json"))
	await(release, "failback", "--yes")
	awaitSteps(t, onA, topic, first, standby)
	awaitSteps(t, onB, topic, first, standby)
}
