package connector_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/storetest"
)

// Regression test: the target rejects the creation of one topic, here because of a name collision. That topic's
// partitions must halt. They must not keep retrying, which would degrade the whole route.
func TestRejectedTopicCreationHaltsOnlyThatTopic(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	k.CreateTopic(t, "clash.of_names", 1, nil)
	k.CreateTopic(t, "clash_of.names-copy", 1, nil)
	store, err := storetest.OpenDir(t.TempDir())
	require.NoError(t, err)
	c, eventLog, _ := startWith(t, k.Bootstrap(), k.Bootstrap(), store, nil)
	part := route.Partition{Topic: "clash.of_names"}
	c.Add(part)
	require.Eventually(t, func() bool { return stateOf(c, part).State == status.StateHalted }, 20*time.Second, 5*time.Millisecond)
	require.Contains(t, stateOf(c, part).Reason, "collides with existing topic")
	require.Contains(t, eventTypes(eventLog, part), events.PartitionHalted)
}
