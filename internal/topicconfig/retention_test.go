package topicconfig

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRetentionOfTheTargetCountsOnlyIfItIsIntended(t *testing.T) {
	t.Parallel()
	source := map[string]string{CleanupPolicy: "delete", RetentionMs: "700", RetentionBytes: "-1"}
	target := With(source, map[string]string{RetentionMs: "100"})
	overriding := func(ms string) Policy { return Policy{Overrides: map[string]string{RetentionMs: ms}} }
	for name, test := range map[string]struct {
		policy Policy
		age    int64
	}{
		"shortened by hand":           {Policy{}, 700},
		"shortened after a failback":  {Policy{}.Reverse(), 700},
		"shorter override":            {overriding("200"), 200},
		"override is not applied":     {overriding("50"), 100},
		"longer override":             {overriding("-1"), 700},
		"excluded":                    {Policy{Exclude: []string{RetentionMs}}, 100},
		"the source has the override": {overriding("700").Reverse(), 100},
	} {
		allowed := test.policy.Retention(source, target, Original{})
		require.Equal(t, 1000-test.age, allowed.KeepsSince(time.UnixMilli(1000)), name)
		require.False(t, allowed.MayHaveBeenFull(1<<40), name)
	}
}
