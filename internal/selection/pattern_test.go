package selection

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMayMatch(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		include, exclude, prefix string
		want                     bool
	}{
		{".*", "", "a.app-", true},
		{".*", "", "a", true},
		{".*", "", "b.app-", false},
		{"app-.*", "", "a.app", true},
		{"^app-.*$", "", "a.app-x", true},
		{"(?i)APP-.*", "", "a.app-", true},
		{"apps?-.*", "", "a.app-", true},
		{"billing-.*|log-.*", "", "a.app-", false},
		{"(billing-.*|app-[0-9]+)", "", "a.app-", true},
		{"app-1", "", "a.app-", false},
		{".*", "app-.*", "a.app-", false},
		{".*", "app-x.*", "a.app-", true},
		{".*", "app-", "a.app-", true},
		{"app-x.* log.*", "app-x.*", "a.app-", false},
	} {
		got := MayMatch(strings.Fields(tc.include), strings.Fields(tc.exclude), func(name string) string { return "a." + name }, tc.prefix)
		require.Equal(t, tc.want, got, "%+v", tc)
	}
}
