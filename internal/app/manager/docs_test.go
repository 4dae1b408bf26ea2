package manager

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/testkit"
)

// The table in docs/migrate-from-ureplicator.md must list exactly the supported options.
func TestEveryOptionIsDocumented(t *testing.T) {
	t.Parallel()
	documented := testkit.DocumentedOptions(t, "../../../docs/migrate-from-ureplicator.md", "Options of the manager")
	known := map[string]bool{"help": true}
	for _, o := range options() {
		known[o.Name] = true
	}
	require.Equal(t, known, documented)
}
