package config

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func filterOf(t *testing.T, include, exclude []string) Filter {
	t.Helper()
	var f Filter
	for _, text := range include {
		p, err := compilePattern(text)
		require.NoError(t, err)
		f.include = append(f.include, p)
	}
	for _, text := range exclude {
		p, err := compilePattern(text)
		require.NoError(t, err)
		f.exclude = append(f.exclude, p)
	}
	return f
}

func TestSkipReason(t *testing.T) {
	t.Parallel()
	f := filterOf(t, []string{"orders|bills", `pay\..*`, "__.*"}, []string{".*secret"})
	for _, row := range []struct {
		topic    string
		internal bool
		want     string
	}{
		{"orders", false, ""},
		{"bills", false, ""},
		{"orders2", false, "matches no include pattern"}, // the whole name must match, even if the pattern contains |
		{"my-bills", false, "matches no include pattern"},
		{"pay.eu", false, ""},
		{"payXeu", false, "matches no include pattern"},
		{"pay.secret", false, "matches the exclude pattern .*secret"},
		{"__consumer_offsets", false, "internal topic"},
		{"orders", true, "internal topic"},
	} {
		require.Equal(t, row.want, f.SkipReason(row.topic, row.internal), row.topic)
	}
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
		_, err := compilePattern(text)
		require.Error(t, err, text)
	}
}

func TestSplitPatterns(t *testing.T) {
	t.Parallel()
	require.Equal(t, []string{"a", "b{1,2}", "[x,y]z", "(p,q)", `r\,s`, "t"}, SplitPatterns(`a, b{1,2},[x,y]z,(p,q),r\,s ,t`))
	require.Equal(t, []string{""}, SplitPatterns(""))
}
