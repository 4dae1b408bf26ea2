package worker

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/testkit"
)

// The tables in docs/migrate-from-ureplicator.md must list exactly the supported options and properties.
func TestEveryOptionIsDocumented(t *testing.T) {
	t.Parallel()
	documented := testkit.DocumentedOptions(t, "../../../docs/migrate-from-ureplicator.md", "Options of the worker", "zookeeper.connect")
	known := map[string]bool{"help": true, "bootstrap.servers": true, "client.*": true}
	for _, o := range options() {
		known[o.Name] = true
	}
	for _, o := range append(consumerKeys(), producerKeys()...) {
		known[o.Name] = true
	}
	require.Equal(t, known, documented)
}
