package metasync

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/status"
)

// The route mirrors the topic orders, which the group billing reads.
func TestClientACLsDoNotReachOtherTeams(t *testing.T) {
	t.Parallel()
	const (
		app       = "allow app read topic orders; "
		warehouse = "allow warehouse read group warehouse-1; allow warehouse write transactionalid warehouse-tx; "
	)
	for name, tc := range map[string]struct {
		source, foreign  string
		otherTopic       bool // the target has a topic of another team
		copied, released string
		warns            bool
	}{
		"the groups of other teams stay": {
			source: app + `allow app read group billing; allow logs read topic logs; allow logs read group logs;
				allow logs read group *; deny eve read group logs; allow * read group logs+; allow logs write transactionalid logs`,
			copied: app + "allow app read group billing",
		},
		"an ACL for all principals does not make them clients": {
			source: "allow * read topic orders; allow app read group bill+; allow logs read group logs; allow logs write transactionalid logs",
			copied: "allow * read topic orders; allow app read group bill+",
		},
		"a topic that all principals may write to makes no principal a client": {
			source: `allow * write topic orders; allow pay write topic payroll; allow pay write transactionalid pay;
				allow pay idempotentwrite cluster kafka-cluster; allow pay read group *; allow pay read group pay`,
			released: "allow * write topic orders",
		},
		"a topic that all principals may read copies no wildcard of theirs": {
			source: "allow * read topic orders; allow pay read group *",
			copied: "allow * read topic orders; allow pay read group billing",
		},
		"producer ACLs for all principals keep their exceptions": {
			source: app + `allow * write transactionalid tx+; deny eve write transactionalid *;
				allow * idempotentwrite cluster kafka-cluster; deny eve all cluster kafka-cluster`,
			copied: app,
			released: `allow * write transactionalid tx+; deny eve write transactionalid tx+;
				allow * idempotentwrite cluster kafka-cluster; deny eve idempotentwrite cluster kafka-cluster`,
		},
		"a wildcard keeps its exception for the mirror's groups": {
			source: app + "allow app read group *; deny app all group __causeway.+",
			copied: app + "allow app read group *; deny app all group __causeway.+",
		},
		"any principal keeps its ACL on a group of the route": {
			source: app + "allow exporter describe group billing; allow exporter describe group logs",
			copied: app + "allow exporter describe group billing",
		},
		"wildcards on a target without other teams": {
			source:  app + "allow app read group *; allow app write transactionalid *",
			foreign: "allow ops all group *; allow mirror read group __causeway.+",
			copied:  app + "allow app read group *", released: "allow app write transactionalid *",
		},
		"wildcards on a target with other topics": {
			source: app + "allow app read group *; allow app write transactionalid *", otherTopic: true,
			copied: app + "allow app read group billing", warns: true,
		},
		"wildcards on a target with other ACLs": {
			source: app + "allow app read group *; allow app write transactionalid *", foreign: warehouse,
			copied: app + "allow app read group billing", warns: true,
		},
		"prefixes of the application": {
			source: app + "allow app read group bill+; allow app write transactionalid bill+", foreign: warehouse, otherTopic: true,
			copied: app + "allow app read group bill+", released: "allow app write transactionalid bill+",
		},
		"a prefix that another team also uses": {
			source: app + "allow app read group bill+", foreign: "allow ads read group billboards",
			copied: app + "allow app read group billing", warns: true,
		},
		"a name that another team also uses": {
			source: app + "allow app read group billing", foreign: "allow ads read group billing", copied: app, warns: true,
		},
		"a wildcard DENY restricts only the copies": {
			source: app + "allow app read group new+; deny app read group *", otherTopic: true,
			copied: app + "allow app read group new+; deny app read group new+; deny app read group billing",
		},
		"an ALLOW for all principals keeps its exception": {
			source: app + "allow * read group bill+; deny eve read group b+",
			copied: app + "allow * read group bill+; deny eve read group bill+",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, Config{ACLs: true}, nil, nil)
			f.SetReaders(Readers{"billing": {"orders"}, "*": {"orders"}})
			if tc.otherTopic {
				require.NoError(t, f.target.CreateTopic("inventory", 1, nil))
			}
			f.grant(f.deps.Source, tc.source)
			f.grant(f.deps.Target, tc.foreign)
			require.NoError(t, f.sync())
			f.requireTargetACLs(tc.foreign + ";" + tc.copied)
			require.Empty(t, f.Conditions())

			f.SetReaders(nil) // a new leader that has never reached the source
			require.NoError(t, f.sync())
			require.Equal(t, tc.warns, status.Has(f.promote(false).Warnings, status.PrefixNotReleased))
			f.requireTargetACLs(tc.foreign + ";" + tc.copied + ";" + tc.released)
			require.NoError(t, f.sync())
			f.requireTargetACLs(tc.foreign + ";" + tc.copied + ";" + tc.released)
		})
	}
}

func TestLiteralCopiesOfAWildcardFollowTheGroups(t *testing.T) {
	t.Parallel()
	const app = "allow app read topic orders; "
	f := newFixture(t, Config{ACLs: true}, nil, nil)
	f.grant(f.deps.Source, app+"allow app read group *")
	require.NoError(t, f.sync())
	require.NoError(t, f.target.CreateTopic("inventory", 1, nil))
	require.NoError(t, f.sync())
	f.requireTargetACLs(app + "allow app read group *") // the groups are still unknown

	for _, group := range []string{"billing", "fraud"} {
		f.SetReaders(Readers{group: {"orders"}, "analytics": {"clickstream"}})
		require.NoError(t, f.sync())
		f.requireTargetACLs(app + "allow app read group " + group)
	}

	flood := Readers{"fraud": {"orders"}}
	for i := range maxLiteralGroups {
		flood[strconv.Itoa(i)] = []string{"orders"}
	}
	f.SetReaders(flood)
	require.NoError(t, f.sync())
	f.requireTargetACLs(app + "allow app read group fraud")
}

func TestTopicsOfThePlatformAndDeadLettersAreNoOtherTeam(t *testing.T) {
	t.Parallel()
	const app = "allow app read topic orders; allow app read group *"
	deadLetterTopic := func(source string) string { return source + ".dead-letter" }
	f := newFixture(t, Config{ACLs: true, DeadLetterTopic: deadLetterTopic}, nil, nil)
	f.SetReaders(Readers{"billing": {"orders"}})
	for _, name := range []string{"_tool", "connect-offsets", "a.checkpoints.internal", "orders.dead-letter"} {
		require.NoError(t, f.target.CreateTopic(name, 1, nil))
	}
	f.grant(f.deps.Source, app)
	require.NoError(t, f.sync())
	f.requireTargetACLs(app)
}
