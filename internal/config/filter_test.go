package config

import (
	"cmp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func filterOf(t *testing.T, include, exclude []string) Filter {
	t.Helper()
	var f Filter
	var err error
	f.include, err = compilePatterns("include", selection.TopicNames, include)
	require.NoError(t, err)
	f.exclude, err = compilePatterns("exclude", selection.TopicNames, exclude)
	require.NoError(t, err)
	return f
}

func TestSkipReason(t *testing.T) {
	t.Parallel()
	f := filterOf(t, []string{"orders|bills", `pay\..*`, "__.*"}, []string{".*secret"})
	require.NotEmpty(t, f.SkipReason("orders", true), "the broker reports the topic as internal")
	testkit.NewTranscript(t).Replay(func(topic string) string { return cmp.Or(f.SkipReason(topic, false), "selected") })
}

func TestLiterallyNamedTopicWithTwoUnderscoresIsMirrored(t *testing.T) {
	t.Parallel()
	f := filterOf(t, []string{".*", "__connect-offsets", "orders|__connect-status", "__consumer_offsets", "__vendor"}, nil)
	require.Empty(t, f.SkipReason("__connect-offsets", false))
	require.Empty(t, f.SkipReason("__connect-status", false))
	require.NotEmpty(t, f.SkipReason("__connect-configs", false), "only a pattern matches it")
	require.NotEmpty(t, f.SkipReason("__consumer_offsets", true))
	require.NotEmpty(t, f.SkipReason("__vendor", true))
}

func TestCompilePattern(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"", "a(", "a)|(b", "[z-a]"} {
		_, err := compilePatterns("include", selection.TopicNames, []string{text})
		require.Error(t, err, text)
	}
}

func TestSplitPatterns(t *testing.T) {
	t.Parallel()
	require.Equal(t, []string{"a", "b{1,2}", "[x,y]z", "(p,q)", `r\,s`, "t"}, SplitPatterns(`a, b{1,2},[x,y]z,(p,q),r\,s ,t`))
	require.Equal(t, []string{""}, SplitPatterns(""))
}
