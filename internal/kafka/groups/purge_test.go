package groups

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPurgingGroups(t *testing.T) {
	t.Parallel()
	for topic, want := range map[string][]string{
		"my-app-count-repartition":                                  {"my", "my-app", "my-app-count"},
		"app-join-subscription-registration-topic":                  {"app", "app-join"},
		"app-join-subscription-response-topic":                      {"app", "app-join"},
		"app-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-0000000014-topic": {"app"},
		"app-count-changelog":                                       nil,
		"app-repartition-orders":                                    nil,
		"repartition":                                               nil,
	} {
		require.Equal(t, want, PurgingGroups(topic), topic)
		require.Equal(t, want != nil, IsRepartition(topic), topic)
	}
}
