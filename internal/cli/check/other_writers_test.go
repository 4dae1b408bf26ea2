package check

import (
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/lineage"
)

// findingsOf returns the findings about topics that are not OK, by key.
func findingsOf(report *Report) map[string]*Finding {
	found := map[string]*Finding{}
	for _, f := range report.Findings {
		if len(f.Topics) > 0 && f.Severity != OK {
			found[f.Key] = f
		}
	}
	return found
}

func TestCheckPrintsTheCommandForATopicWithAnotherWriter(t *testing.T) {
	t.Parallel()
	l := newFixture(t, nil, nil)
	require.NoError(t, l.source.CreateTopic("sales", 1, map[string]string{"retention.ms": "9000"}))
	require.NoError(t, l.target.CreateTopic("sales", 1, map[string]string{"retention.ms": "5000"}))
	conflict := func(topics string) *Finding {
		return findingsOf(l.check(t, l.file(t, topics, "", "")))["target retention.ms"]
	}

	const command = "--alter --topic sales --add-config 'retention.ms=9000'"
	require.NotContains(t, conflict("include: [sales]").Fix, command)
	require.Contains(t, conflict("include: [sales], shared: true").Fix, command)
	require.Nil(t, conflict("include: [sales], shared: true, rules: [{match: sales, configs: {retention.ms: 5000}}]"))

	target, err := clients.New(cluster.RoleTarget, cluster.Config{Bootstrap: l.target.ListenAddrs()}, hclog.NewNullLogger())
	require.NoError(t, err)
	t.Cleanup(target.Close)
	text, _ := lineage.Format([]lineage.Hop{{Route: "other", Cluster: "elsewhere", Topic: "sales"}}, lineage.MaxBytes)
	require.NoError(t, target.Groups.SaveGroupMetadata(t.Context(), lineage.Group("other"), map[string]string{"sales": text}))
	l.mu.Lock()
	l.changes = nil
	l.reads = []string{"FindCoordinator", "OffsetFetch"}
	l.mu.Unlock()

	undeclared := conflict("include: [sales]")
	require.Equal(t, Error, undeclared.Severity)
	require.Contains(t, undeclared.Reason, "route other")
	require.Contains(t, undeclared.Fix, command)
}

func TestCheckComparesEverySourceOfAnIrreversibleRename(t *testing.T) {
	t.Parallel()
	l := newFixture(t, nil, nil)
	require.NoError(t, l.source.CreateTopic("eu.sales", 1, map[string]string{"retention.ms": "5000"}))
	require.NoError(t, l.source.CreateTopic("us.sales", 1, map[string]string{"retention.ms": "9000"}))
	require.NoError(t, l.target.CreateTopic("sales", 1, map[string]string{"retention.ms": "5000"}))

	report := l.check(t, l.file(t, `include: ['.*\.sales'], rules: [{match: '[a-z]+\.(.*)', rename: '$1'}]`, "", ""))
	require.Contains(t, findingsOf(report)["target retention.ms"].Fix, "9000")
}
