package walkthrough_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

const (
	standbyGuide = "guides/standby.md"
	// localState are the flags with which a documented mirror shares no state and no port with another test.
	localState = "--state causeway-state --listen 127.0.0.1:8080"
)

// TestStandbyGuide follows the start of docs/guides/standby.md, and its section on consumer groups.
func TestStandbyGuide(t *testing.T) {
	t.Parallel()
	source, target := inMemory(t, "a", "orders"), inMemory(t, "b")
	s := newSite(t, standbyGuide, "kafka-a:9092", source, "kafka-b:9092", target)
	sjc1, dca1 := kafkatest.NewSite(t, []string{source}), kafkatest.NewSite(t, []string{target})
	sjc1.Commit("billing", "orders", 0, 20)
	sjc1.Commit("console-consumer-1", "orders", 0, 20)

	start := s.Block("start")
	s.Run(start[0].With("--listen 127.0.0.1:8080"))
	s.start("mirror", start[1].With("--listen 127.0.0.1:8080"))
	dca1.AwaitCommitted("billing", "orders", 0, 20)
	s.awaitReady()
	require.NotContains(t, s.Run(command("causeway groups list")), "console-consumer-1")

	dca1.Commit("billing", "orders", 0, 40)
	s.step("force")
	require.EqualValues(t, 20, dca1.Committed("billing", "orders", 0))

	// TestPreserveOffsets and TestConfigsAndACLsFollowTheSource run these blocks on real brokers.
	require.Equal(t, []string{"identical-offsets", "preview"}, s.Unused(), "commands that no test runs")
}
