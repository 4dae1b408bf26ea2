package connector_test

import (
	"context"
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// The worker must write the event for a rejected reset to the store, because in cluster mode the controller lists only
// stored events.
func TestRejectedResetIsStoredAsAnEvent(t *testing.T) {
	t.Parallel()
	l := newConfigFixture(t)
	require.NoError(t, l.source.CreateTopic("orders", 1, nil))
	l.mirror(nil)
	caughtUp(t, l.connector, "orders")
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
	defer cancel()
	rejection := l.connector.Commands.Reset(ctx, route.Partition{Topic: "orders"}, connector.Reset{To: offsetSpec(t, "5")})
	require.True(t, connector.ResetRejected(rejection), "%v", rejection)

	require.NoError(t, l.events.Flush(ctx))
	stored, err := l.store.Events(ctx)
	require.NoError(t, err)
	require.Len(t, stored, 1)
	var e events.Event
	require.NoError(t, json.Unmarshal(stored[0], &e))
	require.Equal(t, events.CheckpointOverridden, e.Type)
	require.Equal(t, rejection.Error(), e.Reason)
}
