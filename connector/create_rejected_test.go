package connector_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

// Regression test: the target rejects the creation of one topic, here because of a name collision. That topic's
// partitions must halt. They must not keep retrying, which would degrade the whole route.
func TestRejectedTopicCreationHaltsOnlyThatTopic(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	k.CreateTopic(t, "clash.of_names", 1, nil)
	k.CreateTopic(t, "clash_of.names-copy", 1, nil)
	store := openDir(t, t.TempDir())
	c, eventLog, _ := startWith(t, k.Bootstrap(), k.Bootstrap(), store, nil)
	part := route.Partition{Topic: "clash.of_names"}
	c.Assignment.Add(part)
	awaitState(t, c, part, status.StateHalted)
	require.Contains(t, stateOf(c, part).Reason, "clash_of.names-copy", "the reason names the colliding topic")
	require.Contains(t, eventTypes(eventLog, part), events.PartitionHalted)
}
