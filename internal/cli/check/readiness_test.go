package check

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/internal/status"
)

func TestCheckRunsTheRulesOfTheStatus(t *testing.T) {
	t.Parallel()
	l := newFixture(t, []kfake.Opt{kfake.SeedTopics(2, "orders")}, []kfake.Opt{kfake.SeedTopics(3, "orders")})
	codes := func(more string, running *Running) (all []status.Code) {
		report, err := Run(t.Context(), Config{Route: l.file(t, "include: [orders]", "", more), Running: running})
		require.NoError(t, err)
		for _, found := range report.Findings {
			if found.Code != "" {
				all = append(all, found.Code)
			}
		}
		return all
	}
	require.Equal(t, []status.Code{status.PartitionCountsDiffer}, codes("", nil))
	require.Empty(t, codes("  readiness: {ignore: [config_differs]}\n", nil))
	require.Empty(t, codes("  delivery: at-least-once\n", nil), "a copy-only topic has no readiness")

	reported := []status.Condition{{Code: status.KeysDiffer, Failover: status.NotReady}, {Code: status.Throttled}}
	require.Equal(t, []status.Code{status.KeysDiffer, status.PartitionCountsDiffer}, codes("", &Running{Conditions: reported}))
	require.Equal(t, []status.Code{status.KeysDiffer}, codes("", &Running{Conditions: reported, Moved: true}))
}

func TestCheckReportsUncleanElectionsOnlyForStandbys(t *testing.T) {
	t.Parallel()
	unclean := kfake.BrokerConfigs(map[string]string{"unclean.leader.election.enable": "true"})
	l := newFixture(t, []kfake.Opt{kfake.SeedTopics(1, "orders")}, []kfake.Opt{unclean})
	for topics, want := range map[string]bool{"include: [orders]": true, "include: [orders], shared: true": false} {
		report := l.check(t, l.file(t, topics, "", ""))
		reported := slices.ContainsFunc(report.Findings, func(f *Finding) bool { return f.Code == status.UncleanElectionEnabled })
		require.Equal(t, want, reported, topics)
	}
}
