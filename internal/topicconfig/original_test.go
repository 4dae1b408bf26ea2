package topicconfig

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReverseDirectionReportsOnlyRealConflicts(t *testing.T) {
	t.Parallel()
	retention := func(ms string) map[string]string {
		return map[string]string{CleanupPolicy: "delete", RetentionMs: ms}
	}
	original := Original{Configs: map[string]Setting{RetentionMs: {Own: "5000", Standby: []string{"9000"}}}}
	for name, tc := range map[string]struct{ standby, have, want string }{
		"the override":                     {standby: "9000", have: "5000"},
		"the override of the current file": {standby: "20000", have: "5000"},
		"applications have asked for more": {standby: "-1", have: "5000", want: "-1"},
		"the old source now keeps less":    {standby: "9000", have: "1000", want: "5000"},
	} {
		policy := Policy{Overrides: map[string]string{RetentionMs: "20000"}}.Reverse()
		source := policy.WithoutStandbySettings(Source{Partitions: 1, Configs: retention(tc.standby)}, original, retention(tc.have))
		var want []string
		for _, c := range policy.Conflicts([]Source{source}, Target{Partitions: 1, Configs: retention(tc.have)}) {
			want = append(want, c.Want)
		}
		require.Equal(t, tc.want, strings.Join(want, " "), name)
	}
}

func TestTopicWithUnknownOriginalConfigsDeletesNothing(t *testing.T) {
	t.Parallel()
	policy := Policy{Overrides: map[string]string{CleanupPolicy: "compact,delete", MinInsyncReplicas: "2"}}.Reverse()
	standby := Source{Partitions: 1, Configs: map[string]string{
		CleanupPolicy: "compact,delete", RetentionMs: "5000", RetentionBytes: "100", MinInsyncReplicas: "2",
	}}
	restored, unknown := policy.Restored(standby, Original{})
	require.Equal(t, []string{CleanupPolicy, MinInsyncReplicas, RetentionBytes, RetentionMs}, unknown)

	sources := []Source{policy.WithoutStandbySettings(standby, Original{}, restored)}
	desired := policy.Desired(sources, Target{Partitions: 1})
	require.Subset(t, desired, Unknown())
	require.NotContains(t, desired, MinInsyncReplicas)
}

func TestALostTopicIsTieredAgainOnlyIfItWasTiered(t *testing.T) {
	t.Parallel()
	rule := map[string]string{RemoteStorageEnable: "true", localRetentionMs: "1000"}
	standby := Source{Partitions: 1, Configs: rule}
	restore := func(own map[string]string) map[string]string {
		policy := Policy{Overrides: rule}
		original := Original{Configs: policy.Settings(Original{}, []Source{{Configs: own}}, rule, rule, rule)}
		restored, _ := policy.Reverse().Restored(standby, original)
		return restored
	}

	tiered := map[string]string{RemoteStorageEnable: "true", localRetentionMs: "5000"}
	require.Equal(t, tiered, restore(tiered))
	require.Empty(t, restore(map[string]string{RemoteStorageEnable: "false", localRetentionMs: "-2"}))
}
