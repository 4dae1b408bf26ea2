package testkit

import (
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// DocumentedOptions returns the names in the first column of the tables under a second-level heading of a Markdown file.
// The test fails if a name is listed twice, unless the name is in repeatable.
func DocumentedOptions(t *testing.T, path, heading string, repeatable ...string) map[string]bool {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	section := regexp.MustCompile(`(?s)\n## ` + regexp.QuoteMeta(heading) + `\n(.*?)\n## `).FindStringSubmatch(string(text))
	require.NotNil(t, section)
	documented := map[string]bool{}
	for _, row := range regexp.MustCompile("(?m)^\\| (`[^|]*) \\|").FindAllStringSubmatch(section[1], -1) {
		for _, name := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(row[1], -1) {
			require.False(t, documented[name[1]] && !slices.Contains(repeatable, name[1]), "twice: %s", name[1])
			documented[name[1]] = true
		}
	}
	return documented
}
