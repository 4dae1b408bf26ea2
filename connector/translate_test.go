package connector_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

func TestTranslateRejectsAHaltedPartitionWithItsReason(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	p, state := route.Partition{Topic: "translate-halted"}, t.TempDir()
	k.CreateTopic(t, p.Topic, 1, nil)
	kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{Topic: p.Topic, Records: 10})
	c, stop := start(t, k.Bootstrap(), k.Bootstrap(), state, nil)
	c.Assignment.Add(p)
	caughtUp(t, c, p.Topic)
	_, err := c.Translator.Translate(t.Context(), route.Partition{Topic: "not-mirrored"}, 0)
	require.ErrorIs(t, err, connector.ErrNotAssigned)
	stop()

	k.DeleteTopic(t, p.Topic+"-copy")
	c, _ = start(t, k.Bootstrap(), k.Bootstrap(), state, nil)
	c.Assignment.Add(p)
	awaitState(t, c, p, status.StateHalted)
	got, err := c.Translator.Translate(t.Context(), p, 10)
	require.NoError(t, err)
	require.False(t, got.Exact)
	require.Equal(t, route.NoOffset, got.TargetOffset)
	require.Contains(t, got.Reason, stateOf(c, p).Reason)
}
