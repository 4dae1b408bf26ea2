package walkthrough_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kafkatest"
)

// TestConsumerGroupGuide follows docs/guides/consumer-groups.md.
func TestConsumerGroupGuide(t *testing.T) {
	t.Parallel()
	source, target := inMemory(t, "a", "orders"), inMemory(t, "b")
	s := newSite(t, "guides/consumer-groups.md", "kafka-a:9092", source, "kafka-b:9092", target)
	sjc1, dca1 := kafkatest.NewSite(t, []string{source}), kafkatest.NewSite(t, []string{target})
	sjc1.Commit("billing", "orders", 0, 20)
	s.step("check")
	s.start("mirror", s.Block("start")[0])
	s.step("inspect")
	require.EqualValues(t, 20, dca1.Committed("billing", "orders", 0))

	dca1.Commit("billing", "orders", 0, 40)
	s.step("force")
	require.EqualValues(t, 20, dca1.Committed("billing", "orders", 0))
	require.Empty(t, s.Unused(), "commands that no test runs")
}
