package topics

import (
	"bytes"
	"context"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
)

// A shutdown while partitions are starting must not be logged as a cluster error.
func TestCancelledRequestIsNotLogged(t *testing.T) {
	t.Parallel()
	var logged bytes.Buffer
	adminClient := admin.New(cluster.Config{Name: "target", Bootstrap: []string{"127.0.0.1:1"}}, hclog.NewNullLogger())
	t.Cleanup(func() { require.NoError(t, adminClient.Close()) })
	m := NewManager(Config{}, Deps{Log: hclog.New(&hclog.LoggerOptions{Output: &logged}), TargetAdmin: adminClient})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := m.Describe(ctx, nil, &wire.Metadata{})
	require.ErrorIs(t, err, context.Canceled)
	require.Empty(t, logged.String())
}
