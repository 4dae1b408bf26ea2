package controller

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/testkit"
)

// The table in docs/migrate-from-ureplicator.md must list exactly the supported options.
func TestEveryOptionIsDocumented(t *testing.T) {
	t.Parallel()
	documented := testkit.DocumentedOptions(t, "../../../docs/migrate-from-ureplicator.md", "Options of the controller")
	known := map[string]bool{}
	for _, name := range flags() {
		known[name] = true
	}
	for _, o := range options() {
		known[o.Name] = true
	}
	require.Equal(t, known, documented)
}
