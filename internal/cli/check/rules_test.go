package check

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestCheckShowsTheRulesOfEachTopic(t *testing.T) {
	t.Parallel()
	l := newFixture(t, nil, nil)
	for _, topic := range []string{"prod.orders", "prod.logs", "orders", "east", "west"} {
		require.NoError(t, l.source.CreateTopic(topic, 1, nil))
	}
	require.NoError(t, l.target.CreateTopic("local", 1, nil))

	testkit.NewTranscript(t).Replay(func(topics string) string {
		var lines []string
		for _, f := range l.check(t, l.file(t, topics, "", "")).Findings {
			if f.Key == targetNameKey || f.Key == copyOnlyKey || strings.HasPrefix(f.Key, "route.topics.rules") {
				lines = append(lines, f.String())
			}
		}
		return strings.Join(lines, "\n")
	})
}
