package topics

import (
	"bytes"
	"context"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/provision"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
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

// A target can accept the unlimited retention of a dead-letter topic, and store a shorter one.
func TestReplacedConfigIsAWarningIfItIsRequired(t *testing.T) {
	t.Parallel()
	specs := []Topic{{Name: "dead-letters", Required: []string{topicconfig.RetentionMs}}}
	for key, want := range map[string]events.Type{
		topicconfig.RetentionMs:  events.ConfigConflict,
		topicconfig.SegmentBytes: events.ConfigNotApplied,
	} {
		results := map[string]provision.Result{"dead-letters": {Created: true, Differences: []provision.Difference{{Key: key}}}}
		reports := notAppliedEvents(specs, results, Groups{"dead-letters": {"orders"}})
		require.Len(t, reports, 1)
		require.Equal(t, want, reports[0].Type, key)
	}
}
