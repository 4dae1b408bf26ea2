package inventory

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// acls parses lines such as "allow app read topic ord*". A name that ends with * is a prefix, unless it is the wildcard.
// A sixth word is the host.
func acls(lines ...string) (all []admin.Binding) {
	for _, line := range lines {
		words := strings.Fields(line)
		b := admin.Binding{Deny: words[0] == "deny", Principal: "User:" + words[1], Host: "*", Name: words[4]}
		b.Operation, _ = kmsg.ParseACLOperation(words[2])
		b.Resource, _ = kmsg.ParseACLResourceType(words[3])
		if b.Name != "*" {
			b.Name, b.Prefixed = strings.CutSuffix(b.Name, "*")
		}
		if len(words) > 5 {
			b.Host = words[5]
		}
		all = append(all, b)
	}
	return all
}

// items returns each condition as CODE:SUBJECT.
func items(conditions []status.Condition) (all []string) {
	for _, c := range conditions {
		all = append(all, string(c.Code)+":"+strings.Join(c.Subjects, ","))
	}
	return all
}

func item(code status.Code, subject string) string { return string(code) + ":" + subject }

func TestUncoveredItems(t *testing.T) {
	t.Parallel()
	topics := []metasync.Topic{{Source: "orders", Target: "copy", Partitions: 2}}
	reads := func(name string, share bool) func(*facts) {
		return func(f *facts) {
			f.groups = map[string]group{name: {share: share, topics: topics}}
		}
	}
	sets := func(key, source, target string) func(*facts) {
		return func(f *facts) {
			set := map[string]string{key: source}
			f.source.configs = map[string]admin.TopicSettings{"orders": {Effective: set, Overrides: set}}
			f.target.configs = map[string]admin.TopicSettings{"copy": {Effective: map[string]string{key: target}}}
			f.target.topics = map[string]wire.TopicMetadata{"copy": {Partitions: []wire.PartitionMetadata{{Replicas: []int32{1, 2}}}}}
		}
	}
	users := func(f *facts) {
		f.source.credentials = []wire.Credential{{User: "app", Mechanism: "a"}, {User: "other"}, {User: "mirror"}, {User: "known"}}
		f.target.credentials = []wire.Credential{{User: "app", Mechanism: "b"}, {User: "known"}}
		f.source.quotas = []wire.Quota{{User: "app"}, {User: "other"}, {ClientID: "<default>"}, {ClientID: "causeway"}, {User: "known"}}
		f.target.quotas = []wire.Quota{{User: "known"}}
	}
	lacks := func(lines ...string) (all []string) {
		for _, b := range acls(lines...) {
			all = append(all, item(status.ACLNotOnTarget, b.String()))
		}
		return all
	}
	const writes, transacts = "allow app write topic orders", "allow app write transactional_id tx*"
	open, locked := func(f *facts) { f.source.noAuthorizer = true }, []string{item(status.ACLNotOnTarget, "orders")}
	unchecked := []string{item(status.AccessNotChecked, partACLs)}
	type testCase struct {
		change                   func(*facts)
		source, target, withheld []string
		want                     []string
	}
	// denies returns a case in which the target has the ALLOW ACLs that it needs, and one DENY ACL.
	denies := func(line string, overrides bool, change func(*facts), source ...string) testCase {
		tc := testCase{change: change, source: source, target: []string{line, "allow * all topic *", "allow * all group *", "allow * all transactional_id *"}}
		if overrides {
			tc.want = []string{item(status.AccessDeniedOnTarget, acls(line)[0].String())}
		}
		return tc
	}
	billing := reads("billing", false)
	differs := []string{item(status.ConfigDiffers, "orders")}
	for name, tc := range map[string]testCase{
		"nothing":                            {},
		"unselected group":                   {change: reads("audit", false), want: []string{item(status.GroupNotSelected, "audit")}},
		"share group that a pattern selects": {change: reads("billing", true), want: []string{item(status.ShareGroupNotSynced, "billing")}},
		"unselected group without members": {
			change: func(f *facts) { f.groups = map[string]group{"once": {idle: true, topics: topics}} },
			want:   []string{item(status.IdleGroupNotSelected, "once")},
		},
		"excluded group":       {change: reads("local", false)},
		"excluded share group": {change: reads("local", true)},
		"selected group":       {change: reads("billing", false)},

		"config that is not copied": {change: sets("min.insync.replicas", "2", "1"), want: differs},
		"timestamp limit":           {change: sets("message.timestamp.after.max.ms", "5", topicconfig.Unlimited), want: differs},
		"config that a failover sets": {change: func(f *facts) {
			sets("min.insync.replicas", "2", "1")(f)
			f.failover.Configs = map[string]map[string]string{"copy": {"min.insync.replicas": "2"}}
		}},
		"limit of a failover": {
			change: func(f *facts) {
				f.failover.Limits = []status.Condition{status.PrefixNotReleased.Of(status.ScopeResource, "acl", "")}
			},
			want: []string{item(status.PrefixNotReleased, "acl")},
		},
		"config that is copied":        {change: sets("retention.ms", "5", "9"), want: differs},
		"timestamp type":               {change: sets("message.timestamp.type", "LogAppendTime", "CreateTime"), want: differs},
		"clean elections":              {change: sets(uncleanElection, "true", "false")},
		"excluded config":              {change: sets("segment.ms", "5", "9")},
		"overridden config":            {change: sets("flush.ms", "5", "9")},
		"equal despite an override":    {change: sets("flush.ms", "5", "5")},
		"neither equal nor overridden": {change: sets("flush.ms", "5", "7"), want: differs},
		"another spelling":             {change: sets("min.cleanable.dirty.ratio", "0.50", "0.5")},
		"higher size limit":            {change: sets("max.message.bytes", "5", "9")},
		"min.insync.replicas above the replicas of the copy": {change: sets("min.insync.replicas", "3", "1")},
		"retention of two partitions in one":                 {change: sets("retention.bytes", "5", "10")},
		"reverse route on Kafka 4":                           {change: sets("message.timestamp.after.max.ms", topicconfig.Unlimited, "3600000")},

		"ACL under the source's name": {source: []string{writes}, target: []string{writes}, want: lacks(writes)},
		"ACL under the target's name": {source: []string{writes}, target: []string{"allow app write topic copy"}},
		"withheld ACL":                {source: []string{writes}, withheld: []string{"allow app write topic copy"}},
		"broader ACLs":                {source: []string{writes, transacts}, target: []string{"allow * all topic co*", "allow app all transactional_id *"}},
		"narrower ACL":                {source: []string{transacts}, target: []string{"allow app write transactional_id tx"}, want: lacks(transacts)},
		"every resource type": {
			source: []string{"allow app read topic *", "allow app read group b*", transacts, "allow app idempotent_write cluster kafka-cluster"},
			want:   lacks("allow app read topic *", "allow app read group b*", transacts, "allow app idempotent_write cluster kafka-cluster"),
		},
		"wildcard for the groups of the route": {
			change: billing, source: []string{writes, "allow app read group *"},
			target: []string{"allow app write topic copy", "allow app read group billing"},
		},
		"wildcard that a group of the route lacks": {
			change: billing, source: []string{writes, "allow app read group *"}, target: []string{"allow app write topic copy"},
			want: lacks("allow app read group *"),
		},
		"principal of a group that stays": {
			change: func(f *facts) {
				reads("local", false)(f)
				f.source.credentials = []wire.Credential{{User: "job"}}
			},
			source: []string{"allow job read topic ord*", "allow job describe topic orders", "allow job read group loc*"},
		},
		"principal of a group that stays also writes": {
			change: reads("local", false), source: []string{writes, "allow app read group local"}, want: lacks(writes),
		},
		"principal of a group that stays has another group": {
			change: reads("local", false),
			source: []string{"allow job read topic orders", "allow job read group local", "allow job read group stopped"},
			want:   lacks("allow job read topic orders", "allow job read group stopped"),
		},
		"wildcard beside a group that stays": {
			change: reads("local", false), source: []string{"allow job read topic orders", "allow job read group *"},
			want: lacks("allow job read topic orders"),
		},
		"a tool describes all transactions": {
			source: []string{writes, "allow app describe transactional_id *"}, target: []string{"allow app write topic copy"},
		},
		"other teams may read a public topic": {
			source: []string{"allow * read topic orders", "allow logs read group logs", "allow logs write transactional_id logs"},
			target: []string{"allow * read topic copy"},
		},
		"ACLs of other topics, of the mirror and of brokers": {source: []string{
			"allow app write topic clicks", transacts, "allow mirror read topic orders", "allow mirror describe cluster kafka-cluster",
			"allow broker cluster_action cluster kafka-cluster", "deny __causeway describe group __causeway.acls-from.a",
		}},
		"DENY": {
			source: []string{"deny app read topic orders"}, target: []string{"allow app read topic copy"},
			want: []string{item(status.AccessNotRestricted, "DENY User:app READ on TOPIC orders from host *")},
		},
		"producer of another topic beside a topic that is open to all": {
			source: []string{"allow * write topic orders", "allow app write topic clicks", transacts},
			target: []string{"allow * write topic copy"},
			want:   []string{item(status.ClientACLNotCopied, acls(transacts)[0].String())},
		},
		"subnet that contains the host": {source: []string{writes + " 10.1.0.0/16"}, target: []string{"allow app write topic copy 10.0.0.0/8"}},
		"subnets that the target ignores": {
			change: func(f *facts) { f.target.ignoresSubnets = true },
			source: []string{writes + " 10.0.0.0/8", "deny app write topic orders 10.1.0.0/16"},
			target: []string{"allow app write topic copy 10.0.0.0/8", "deny app write topic copy 10.1.0.0/16"},
			want: append(lacks(writes+" 10.0.0.0/8"),
				item(status.AccessNotRestricted, "DENY User:app WRITE on TOPIC orders from host 10.1.0.0/16")),
		},
		"target denies a subnet of the host": denies("deny app write topic copy 10.0.0.0/8", true, nil, writes+" 10.0.0.1"),
		"target denies another subnet":       denies("deny app write topic copy 10.0.0.0/8", false, nil, writes+" 11.0.0.0/8"),
		"target without an authorizer": {
			source: []string{writes, transacts}, change: func(f *facts) { f.target.noAuthorizer = true }, want: []string{item(status.AccessNotRestricted, partACLs)},
		},
		"open source, authorizer on the target":    {change: open, want: unchecked},
		"open source, ACLs only for the mirror":    {change: open, target: []string{"allow mirror all topic *"}, want: locked},
		"open source, groups closed on the target": {change: open, target: []string{"allow * all topic *"}, want: unchecked},
		"open source, no writer on the target":     {change: open, target: []string{"allow app read topic copy"}, want: locked},
		"open source, ACLs for applications": {
			change: open, target: []string{"allow app read topic copy", "allow shop write topic co*"}, want: unchecked,
		},
		"open source, other rules on the target": {
			change: func(f *facts) {
				open(f)
				f.target.otherAccess = "IAM"
			},
			target: []string{"allow mirror all topic *"}, want: unchecked,
		},
		"other rules on the source": {change: func(f *facts) { f.source.otherAccess = "IAM" }, want: unchecked},
		"other rules do not hide a missing ACL": {
			change: func(f *facts) { f.target.otherAccess = "IAM" }, source: []string{writes}, want: append(lacks(writes), unchecked...),
		},
		"open source, target that allows all principals": {change: open, target: []string{"allow * all topic co*", "allow * read group *"}},
		"no authorizers":                     {change: func(f *facts) { f.source.noAuthorizer, f.target.noAuthorizer = true, true }},
		"topic with ACLs only on the target": {target: []string{"allow mirror write topic copy"}, want: locked},
		"unreadable ACLs": {
			source: []string{writes}, change: func(f *facts) { f.unread = map[string]error{partACLs: errors.ErrUnsupported} },
			want: unchecked,
		},
		"unreadable forecast": {
			source: []string{writes}, change: func(f *facts) { f.unread = map[string]error{partForecast: errors.ErrUnsupported} },
			want: []string{item(status.InventoryIncomplete, partForecast)},
		},

		"target denies the same access":          denies("deny app write topic copy", true, nil, writes),
		"target denies all by prefix":            denies("deny * all topic co*", true, nil, writes),
		"target denies the implied Describe":     denies("deny app describe topic *", true, nil, writes),
		"target denies a part of a broad ACL":    denies("deny app read topic copy", true, nil, "allow * all topic ord*"),
		"target denies one transactional ID":     denies("deny app write transactional_id tx1", true, nil, writes, transacts),
		"target denies a shorter prefix":         denies("deny * all transactional_id t*", true, nil, writes, transacts),
		"target denies an open topic":            denies("deny app read topic copy", true, nil),
		"target denies an open group":            denies("deny app read group bill*", true, billing),
		"target denies an open source's IDs":     denies("deny app write transactional_id tx", true, open),
		"target denies another operation":        denies("deny app read topic copy", false, nil, writes),
		"target denies another principal":        denies("deny other write topic copy", false, nil, writes),
		"target denies another topic":            denies("deny app write topic orders", false, nil, writes),
		"target denies another ID":               denies("deny app write transactional_id t", false, nil, writes, transacts),
		"target denies the mirror":               denies("deny mirror read topic copy", false, open),
		"target denies a client of other topics": denies("deny app all transactional_id *", false, nil, "allow app write topic clicks", transacts),
		"target has a direction tag":             denies("deny __causeway describe group __causeway.acls-from.a", false, open, "allow * all group *"),
		"both deny a topic":                      denies("deny app all topic copy", false, nil, "allow * read topic *", "deny app all topic orders"),
		"both deny a group":                      denies("deny app read group b*", false, billing, "allow * all group *", "deny app read group b*"),
		"target denies more than the source":     denies("deny app all topic copy", true, nil, "allow * all topic *", "deny app write topic orders"),

		"users and quotas": {change: users, source: []string{"allow other read topic clicks"}, want: []string{
			item(status.ScramUserMissing, "app"), item(status.QuotaMissing, "user=app"), item(status.QuotaMissing, "client-id=<default>"),
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := &facts{topics: topics, principal: "User:mirror", clientID: "causeway", failover: metasync.Forecast{ACLs: acls(tc.withheld...)}}
			f.targetPrincipal = f.principal
			f.source.acls, f.target.acls = acls(tc.source...), acls(tc.target...)
			if tc.change != nil {
				tc.change(f)
			}
			found := uncoveredItems(Config{
				Groups:  selection.NewGroups([]string{"billing"}, []string{"local"}, nil),
				Configs: topicconfig.Policy{Exclude: []string{"segment.ms"}, Overrides: map[string]string{"flush.ms": "9"}},
			}, f)
			require.ElementsMatch(t, tc.want, items(found))
			for _, c := range found {
				require.True(t, c.Severity == status.Info && c.Code.Entry().Ignorable, c.Code)
				require.Equal(t, c.Code == status.IdleGroupNotSelected, c.Code.Entry().Failover == "", c.Code)
			}
		})
	}
}

func TestOfflineTargetPartitionNamesItsSourcePartitions(t *testing.T) {
	t.Parallel()
	m := &wire.Metadata{Topics: map[string]wire.TopicMetadata{"copy": {Partitions: []wire.PartitionMetadata{{Leader: 1}, {Partition: 1, Leader: -1}}}}}
	found := offline([]metasync.Topic{{Source: "orders", Target: "copy", Partitions: 4}}, targetName, m, status.TargetPartitionOffline)
	require.Equal(t, []string{"target_partition_offline:orders-1", "target_partition_offline:orders-3"}, items(found))
}

func TestItemsNameTheTopicsThatTheyConcern(t *testing.T) {
	t.Parallel()
	topics := []metasync.Topic{{Source: "audit", Target: "audit"}, {Source: "orders", Target: "orders"}}
	acl := func(user, topic string) admin.Binding {
		return admin.Binding{Resource: kmsg.ACLResourceTypeTopic, Name: topic, Principal: "User:" + user, Host: "*", Operation: kmsg.ACLOperationRead}
	}
	read := &facts{topics: topics, groups: map[string]group{"queue": {share: true, topics: topics}, "other": {topics: topics[:1]}}}
	read.source.acls = []admin.Binding{acl("shop", "orders"), acl("backup", "*")}
	read.source.credentials = []wire.Credential{{User: "shop"}, {User: "root"}}

	concerned := map[string][]string{}
	for _, found := range uncoveredItems(Config{}, read) {
		concerned[found.Subjects[0]] = found.SourceTopics()
	}
	require.Equal(t, map[string][]string{
		"queue": {"audit", "orders"}, "other": {"audit"}, "shop": {"orders"}, "root": nil,
		read.source.acls[0].String(): {"orders"}, read.source.acls[1].String(): {"audit", "orders"},
	}, concerned)
}

func TestGroupWithAVeryLongNameIsReportedBrieflyUnlessItIsNamed(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 2000)
	reader := group{topics: sameNames("orders")}
	all := map[string]group{long[:249]: reader, long + "a": reader, long + "b": reader, long + "named": reader}
	found := uncoveredGroups(all, selection.NewGroups([]string{"x.*", long + "named"}, nil, nil))
	require.Len(t, found, 2)
	require.NotEqual(t, found[0].Subjects, found[1].Subjects)
	for _, item := range found {
		require.Equal(t, status.GroupNotSelected, item.Code)
		require.Less(t, len(item.Message)+len(item.Subjects[0]), 500)
	}
}
