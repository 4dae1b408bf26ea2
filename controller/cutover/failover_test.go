package cutover

import (
	"context"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

func forcedFailover() Options {
	return Options{Kind: Failover, Accept: status.Accepted{status.RiskSourceReachable}}
}

// failingRelease is a ConfigSyncer whose first calls of Release fail.
type failingRelease struct {
	ConfigSyncer

	errs  []error
	calls int
}

func (*failingRelease) Sync(context.Context) (bool, error) { return true, nil }

func (r *failingRelease) Release(context.Context, metasync.Request) (metasync.Released, error) {
	r.calls++
	if r.calls <= len(r.errs) {
		return metasync.Released{}, r.errs[r.calls-1]
	}
	return metasync.Released{}, nil
}

// Regression test: an outage of the store used up the attempts, so a failover finished without the write ACLs.
func TestReleaseOutlastsAnOutageOfTheStoreButNotAPermanentError(t *testing.T) {
	t.Parallel()
	outage := slices.Repeat([]error{offsets.ErrUnavailable}, 2*releaseAttempts)
	damage := slices.Repeat([]error{offsets.ErrCorrupt}, 2*releaseAttempts)
	for name, row := range map[string]struct {
		errs    []error
		calls   int
		warning string
	}{
		"outage":                     {outage, len(outage) + 1, ""},
		"error after an outage":      {slices.Concat(outage, damage[:1]), len(outage) + 2, ""},
		"permanent error":            {damage, releaseAttempts, offsets.ErrCorrupt.Error()},
		"outage in the last attempt": {slices.Concat(damage[:releaseAttempts-1], outage), releaseAttempts + len(outage), ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newPair(t, newCluster(t, 5, 1), newCluster(t, 3, 1))
			configs := &failingRelease{errs: row.errs}
			p.configs = configs

			warning := ""
			for _, found := range p.run(forcedFailover()).Warnings {
				if found.Code == status.ConfigDiffers {
					warning = found.Message
				}
			}
			require.Equal(t, row.calls, configs.calls)
			require.Equal(t, row.warning, warning)
		})
	}
}
