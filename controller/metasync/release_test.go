package metasync

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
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

func TestForgedWithheldACLsGrantNothingOnOtherResources(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Config{ACLs: true}, nil, nil)
	var keys []string
	for _, b := range acls("allow bob write topic orders; allow eve all cluster kafka-cluster; allow eve read topic salaries; " +
		"allow eve read topic *; allow eve read topic o+; deny bob read topic *; allow eve read group orders") {
		keys = append(keys, ownedKey(b))
	}
	require.NoError(t, f.withheldTable().Update(t.Context(), []string{"orders"}, func(string, []string, bool) ([]string, bool) { return keys, true }))
	_, err := f.Release(t.Context(), f.deps.Topics(), false)
	require.NoError(t, err)
	f.requireTargetACLs("allow bob write topic orders")
}

func TestForgedCreatedACLsDeleteNothingOnOtherResources(t *testing.T) {
	t.Parallel()
	const others = "deny eve alter cluster kafka-cluster; allow bob write transactionalid billing; deny eve read topic salaries"
	f := newFixture(t, Config{ACLs: true}, nil, nil)
	f.grant(f.deps.Source, "allow alice read topic orders")
	f.grant(f.deps.Target, others)
	require.NoError(t, f.setOwned(t.Context(), acls(others), true))
	require.NoError(t, f.sync())
	f.requireTargetACLs("allow alice read topic orders; " + others)
}

func TestForgedSourceOfATargetTopicDoesNotExtendAPrefixedACL(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Config{ACLs: true}, nil, nil)
	require.NoError(t, f.target.CreateTopic("ordinary", 1, nil))
	f.grant(f.deps.Source, "allow eve read topic ord+")
	forged := topicconfig.Record{Sources: map[string]route.TopicID{"orders": {}}}
	require.NoError(t, topicconfig.Records(f.store).Update(t.Context(), []string{"ordinary"},
		func(string, topicconfig.Record, bool) (topicconfig.Record, bool) { return forged, true }))
	require.NoError(t, f.sync())
	f.requireTargetACLs("allow eve read topic orders")
}
