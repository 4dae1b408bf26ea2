package options

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// The tables in docs/reference/ureplicator.md must list exactly the supported options and properties.
func TestEveryOptionIsDocumented(t *testing.T) {
	t.Parallel()
	for role, p := range map[string]Program{"worker": Worker(), "controller": Controller(), "manager": Manager()} {
		known := map[string]bool{}
		for _, name := range p.flags {
			known[name] = true
		}
		for _, o := range p.options {
			known[o.name] = true
			require.Contains(t, p.Usage(), "-"+o.name)
		}
		if role == "worker" {
			known["bootstrap.servers"], known["client.*"] = true, true
			for _, o := range append(consumerKeys(), producerKeys()...) {
				known[o.name] = true
			}
		}
		require.Equal(t, known, testkit.DocumentedOptions(t, "../../../docs/reference/ureplicator.md", "Options of the "+role, "zookeeper.connect"), role)
		require.Contains(t, p.Usage(), "usage: causeway-"+role+" --config causeway.yaml ", "the usage starts with the simplest form")
	}
}
