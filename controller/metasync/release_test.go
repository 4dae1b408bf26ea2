package metasync

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReleaseGrantsTheWithheldACLsEvenWithoutTheSource(t *testing.T) {
	t.Parallel()
	for name, withSource := range map[string]bool{"promote": true, "failover": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, Config{ACLs: true}, nil, nil)
			f.grant(f.deps.Source, "allow alice read topic orders; allow bob write topic orders; allow eve write topic orders")
			require.NoError(t, f.sync())
			f.revoke("allow eve write topic orders")
			require.NoError(t, f.sync())
			f.requireTargetACLs("allow alice read topic orders")

			promoted := f.deps.Topics()
			f.deps.Topics = func() []Topic { return nil }
			require.NoError(t, f.sync())
			if !withSource {
				f.source.Close()
			}
			for range 2 {
				blocked, err := f.Release(t.Context(), promoted, withSource)
				require.NoError(t, err)
				require.Empty(t, blocked)
			}
			if withSource {
				require.NoError(t, f.sync(), "a later round must not delete the ACLs")
			}
			f.requireTargetACLs("allow alice read topic orders; allow bob write topic orders")
		})
	}
}
