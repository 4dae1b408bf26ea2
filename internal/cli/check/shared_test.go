package check

import (
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/internal/writers"
	"github.com/causeway-mirror/causeway/test/storetest"
)

// findingsOf returns the findings about topics that are not OK or concern a shared topic, by key.
func findingsOf(report *Report) map[string]*Finding {
	found := map[string]*Finding{}
	for _, f := range report.Findings {
		if len(f.Topics) > 0 && (f.Severity != OK || f.Key == sharedKey) {
			found[f.Key] = f
		}
	}
	return found
}

func TestCheckShowsTheConfigsOfATopicThatTwoRoutesWrite(t *testing.T) {
	t.Parallel()
	first := newFixture(t, nil, nil)
	second := newFixture(t, nil, nil)
	second.target = first.target
	require.NoError(t, first.source.CreateTopic("sales", 1, map[string]string{"retention.ms": "-1"}))
	require.NoError(t, second.source.CreateTopic("sales", 1, nil))
	reports := []*Report{
		first.check(t, first.file(t, "include: [sales]", "", "")),
		second.check(t, second.file(t, "include: [sales], rules: [{match: sales, configs: {retention.ms: 5000}}]", "", "")),
	}

	AddSharedTopics(reports)
	require.Len(t, findingsOf(reports[0]), 1)
	require.Contains(t, findingsOf(reports[0])[sharedKey].Reason, "retention.ms=-1")
	require.Equal(t, Warning, findingsOf(reports[1])["target retention.ms"].Severity)
}

func TestCheckExpectsARouteToRaiseTheRetentionOfAnotherDeploymentsTopic(t *testing.T) {
	t.Parallel()
	l := newFixture(t, nil, nil)
	short := map[string]string{"cleanup.policy": "delete", "retention.ms": "5000"}
	require.NoError(t, l.source.CreateTopic("sales", 1, map[string]string{"retention.ms": "9000"}))
	require.NoError(t, l.target.CreateTopic("sales", 1, short))

	target, err := clients.New(cluster.RoleTarget, cluster.Config{Bootstrap: l.target.ListenAddrs()}, hclog.NewNullLogger())
	require.NoError(t, err)
	t.Cleanup(target.Close)
	store, err := storetest.OpenDir(t.TempDir())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, store.Close()) })
	other := writers.NewRegistry(route.Route{}, nil, target.Groups, store)
	need := other.Identify(topicconfig.Need{Configs: short, Created: true}, nil, route.TopicID{})
	require.NoError(t, other.Publish(t.Context(), writers.Published{}, map[string]topicconfig.Need{"sales": need}))
	l.mu.Lock()
	l.changes = nil
	l.reads = []string{"FindCoordinator", "OffsetFetch"}
	l.mu.Unlock()

	report := l.check(t, l.file(t, "include: [sales]", "", ""))
	AddSharedTopics([]*Report{report})
	require.Len(t, findingsOf(report), 1)
	require.Contains(t, findingsOf(report)[sharedKey].Reason, "retention.ms=9000")
}
