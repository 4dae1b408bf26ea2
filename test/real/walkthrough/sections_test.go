package walkthrough_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/harness"
)

// requireSectionRun requires that the test has run each code block whose tag has the prefix. It is for a test that follows
// one section of a page.
func requireSectionRun(t *testing.T, page *harness.Document, prefix string) {
	t.Helper()
	unused := slices.DeleteFunc(page.Unused(), func(tag string) bool { return !strings.HasPrefix(tag, prefix) })
	require.Empty(t, unused, "commands that no test runs")
}

// requireRunExceptSections requires that the test has run every code block, except those of the sections with their own tests.
func requireRunExceptSections(t *testing.T, page *harness.Document, prefixes ...string) {
	t.Helper()
	unused := page.Unused()
	for _, prefix := range prefixes {
		unused = slices.DeleteFunc(unused, func(tag string) bool { return strings.HasPrefix(tag, prefix) })
	}
	require.Empty(t, unused, "commands that no test runs")
}
