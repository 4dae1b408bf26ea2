package topicconfig

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestResolvingThePrerequisitesIsEnoughAndDeletesNothing(t *testing.T) {
	t.Parallel()
	var all []map[string]string
	for _, cleanup := range []string{"delete", "compact", "compact,delete"} {
		for _, ms := range []string{"-1", "5000", "9000"} {
			for _, bytes := range []string{"-1", "100"} {
				all = append(all, map[string]string{
					CleanupPolicy: cleanup, RetentionMs: ms, RetentionBytes: bytes, DeleteRetentionMs: strings.TrimPrefix(ms, "-"),
				})
			}
		}
	}

	policy := Policy{Enabled: true}
	for _, source := range all {
		for _, target := range all {
			sources := []Source{{Partitions: 1, Configs: source}}
			changes := Resolving(policy.Prerequisites(sources, Target{Partitions: 1, Configs: target}))
			require.Empty(t, Destructive(target, changes), "source %v, target %v", source, target)

			resolved := Target{Partitions: 1, Configs: With(target, changes)}
			require.Empty(t, Deleting(policy.Conflicts(sources, resolved)), "source %v, target %v", source, target)
		}
	}
}

func TestExcludedRetentionIsNoPrerequisiteOfACompactedSource(t *testing.T) {
	t.Parallel()
	sources := []Source{{Partitions: 1, Configs: map[string]string{CleanupPolicy: "compact"}}}
	target := Target{Partitions: 1, Configs: map[string]string{CleanupPolicy: "delete", RetentionMs: "5000"}}

	policy := Policy{Enabled: true}
	require.Equal(t, map[string]string{RetentionMs: "-1"}, Resolving(policy.Prerequisites(sources, target)))
	policy.Exclude = []string{RetentionMs}
	require.Empty(t, policy.Prerequisites(sources, target))
}
