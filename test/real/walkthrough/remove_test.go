package walkthrough_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// TestRemoveGuide follows "Remove a mirror" in docs/guides/operations.md after a migration. On dca1, a principal with only the
// documented ACLs removes the mirror. That principal cannot see another deployment's offset in a shared group.
func TestRemoveGuide(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	sjc1 := kafkatest.Start(t, kafkatest.Options{Version: kafkatest.Kafka3, LongSessions: true, Heap: "256m", Config: map[string]string{
		"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer", "super.users": "User:ANONYMOUS",
	}})
	dca1 := kafkatest.Start(t, kafkatest.Options{Secure: true, LongSessions: true, Heap: "256m", Config: map[string]string{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS",
		"offsets.retention.check.interval.ms": "500",
	}})
	a, b := kafkatest.NewSite(t, sjc1.Bootstrap()), kafkatest.NewSite(t, dca1.Bootstrap())
	s := newSite(t, "guides/operations.md", "kafka-a:9092", sjc1.Bootstrap()[0], "kafka-b:9092", dca1.Bootstrap()[0])
	s.WriteFile("causeway.yaml", `route:
  source: {name: sjc1, bootstrap: ["kafka-a:9092"]}
  target: {name: dca1, bootstrap: ["kafka-b:9092"]}
  topics: {include: [orders]}
  sync: {groups: {include: [billing]}, acls: {enabled: true}}
coordination: {backend: kafka, name: dr-mirror}
server: {listen: "127.0.0.1:8080"}
`)
	sjc1.CreateTopic(t, "orders", 1, map[string]string{"message.timestamp.before.max.ms": "3600000", "retention.ms": "-1"})
	a.Produce("orders", "read", "unread")
	a.Commit("billing", "orders", 0, 1)
	grant(t, a.Admin, kadm.NewACLs().Topics("orders").Allow("User:billing").Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral))

	mirror := s.Start("mirror", command("causeway run --config causeway.yaml"))
	b.AwaitCommitted("billing", "orders", 0, 1)
	s.Run(command("causeway promote --reverse --to dca1 --yes"))
	b.Produce("orders", "new")
	b.Commit("billing", "orders", 0, 2)
	a.AwaitCommitted("billing", "orders", 0, 2)
	s.Run(command("causeway cutovers retire --yes"))
	require.Error(t, s.Try(s.Block("remove-apply")[0].Line).Err(), "the mirror is running")
	mirror.Stop()

	dca1.CreateTopic(t, "hidden", 1, nil)
	b.Commit("__causeway.@@billing", "hidden", 0, 7)
	s.step("remove-plan")
	require.Subset(t, leftovers(t, b), []string{"ACL User:__causeway", "group __causeway.@sjc1@dca1@1", "topic __causeway-state-dr-mirror"})

	// sjc1 is switched off for this principal.
	login := dca1.Secure()
	s.WriteFile("restricted.yaml", strings.NewReplacer(sjc1.Bootstrap()[0], harness.FreeAddress(t),
		fmt.Sprintf("[%q]", dca1.Bootstrap()[0]), fmt.Sprintf("[%q], tls: {ca_file: %q}, sasl: {mechanism: PLAIN, username: %q, password: %q}",
			login.Bootstrap[0], login.CAFile, login.User, login.Password)).Replace(s.ReadFile("causeway.yaml")))
	allow := func(pattern kadm.ACLPattern, acls *kadm.ACLBuilder) {
		grant(t, b.Admin, acls.Allow("User:"+login.User).ResourcePatternType(pattern))
	}
	const state, restricted = "__causeway-state-dr-mirror", "causeway state remove --config restricted.yaml --yes"
	allow(kadm.ACLPatternLiteral, kadm.NewACLs().Topics(state).Operations(kadm.OpRead, kadm.OpWrite, kadm.OpDescribeConfigs, kadm.OpDelete))
	allow(kadm.ACLPatternLiteral, kadm.NewACLs().Groups(state).Operations(kadm.OpDelete))
	allow(kadm.ACLPatternPrefixed, kadm.NewACLs().Groups("__causeway.").Operations(kadm.OpRead))
	allow(kadm.ACLPatternLiteral, kadm.NewACLs().Topics("orders").Operations(kadm.OpRead, kadm.OpAlterConfigs))
	allow(kadm.ACLPatternLiteral, kadm.NewACLs().Clusters().Operations(kadm.OpAlter, kadm.OpDescribeConfigs))
	require.Error(t, s.Try(restricted).Err(), "Delete on the groups __causeway.* is missing")
	require.Contains(t, leftovers(t, b), "topic "+state, "the next run needs the state")

	allow(kadm.ACLPatternPrefixed, kadm.NewACLs().Groups("__causeway.").Operations(kadm.OpDelete))
	s.Run(command(restricted))
	awaitLeftovers(t, b, "group __causeway.@@billing")
	require.EqualValues(t, 7, b.Committed("__causeway.@@billing", "hidden", 0))
	require.EqualValues(t, -1, b.Committed("__causeway.@@billing", "orders", 0))

	s.step("remove-apply")
	awaitLeftovers(t, a)
	for _, site := range []*kafkatest.Site{a, b} {
		require.Equal(t, []string{"read", "unread", "new"}, site.Values("orders"))
		require.EqualValues(t, 2, site.Committed("billing", "orders", 0))
		require.Contains(t, listACLs(t.Context(), site.Admin), "ALLOW User:billing READ LITERAL orders")
		testkit.AwaitTrue(t, func() bool {
			return slices.Equal(overrides(t, site, "orders", "message.timestamp."), []string{"message.timestamp.before.max.ms=3600000"})
		})
		require.Equal(t, []string{"retention.ms=-1"}, overrides(t, site, "orders", "retention.ms"))
	}
	requireSectionRun(t, s.Document, "remove-")
}

// The state stays in ZooKeeper, and its sessions show that the mirror is running.
func TestRemoveAMirrorOnZooKeeper(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	s := newTwoSites(t, "guides/operations.md", "orders")
	s.WriteFile("causeway.yaml", fmt.Sprintf(`route:
  source: {name: sjc1, bootstrap: ["kafka-a:9092"]}
  target: {name: dca1, bootstrap: ["kafka-b:9092"]}
  topics: {include: [orders]}
  sync: {groups: {include: [billing]}}
coordination: {zookeeper: %q, zookeeper_site: independent, cluster: dr-mirror}
offsets: {group: dr-mirror}
server: {listen: "127.0.0.1:8080"}
`, kafkatest.SharedZooKeeper(t).Addr()))
	s.sjc1.CreateTopic(t, s.topic, 1, nil)
	s.produce(t, s.sjc1, 10)
	s.sjc1.CommitOffset(t, s.group, s.topic, 4)
	controller := s.Start("controller", command("causeway-controller --config causeway.yaml"))
	worker := s.Start("worker", command("causeway-worker --config causeway.yaml --listen "+harness.FreeAddress(t)))
	s.awaitAPI("/api/v1/status", `"healthy":true`)
	s.dca1.AwaitCommittedOffset(t, s.group, s.topic, 4)

	controller.Stop()
	require.Error(t, s.Try(s.Block("remove-apply")[0].Line).Err(), "the worker is running")
	worker.Stop()
	s.step("remove-apply")
	target := kafkatest.NewSite(t, s.dca1.Bootstrap())
	require.NotContains(t, leftovers(t, target), "group __causeway.@@"+s.group)
	require.EqualValues(t, -1, target.Committed("__causeway.@sjc1@dca1@1", s.topic, 0))
	require.EqualValues(t, 4, s.committed(t, s.dca1))
	testkit.AwaitTrue(t, func() bool { return len(overrides(t, target, s.topic, "message.timestamp.")) == 0 })
}

// leftovers returns the sorted topics, groups and ACLs of a cluster that have the mirror's prefix.
func leftovers(t *testing.T, on *kafkatest.Site) (found []string) {
	t.Helper()
	on.Reconnect()
	topics, err := on.Admin.ListTopicsWithInternal(t.Context())
	require.NoError(t, err)
	for _, name := range topics.Names() {
		found = append(found, "topic "+name)
	}
	groups, err := on.Admin.ListGroups(t.Context())
	require.NoError(t, err)
	for _, name := range groups.Groups() {
		found = append(found, "group "+name)
	}
	filter := kadm.NewACLs().AnyResource().ResourcePatternType(kadm.ACLPatternAny).Deny().DenyHosts().Operations()
	acls, _ := on.Admin.DescribeACLs(t.Context(), filter) // a cluster may have no authorizer
	for i := range acls {
		for _, acl := range acls[i].Described {
			found = append(found, "ACL "+acl.Principal)
		}
	}
	slices.Sort(found)
	return slices.DeleteFunc(found, func(thing string) bool { return !strings.Contains(thing, "__causeway") })
}

func awaitLeftovers(t *testing.T, on *kafkatest.Site, want ...string) {
	t.Helper()
	testkit.Await(t, func() error {
		if found := leftovers(t, on); !slices.Equal(found, want) {
			return fmt.Errorf("the cluster has %q instead of %q", found, want)
		}
		return nil
	})
}

// overrides returns the sorted configs with a prefix that are set on a topic itself.
func overrides(t *testing.T, on *kafkatest.Site, topic, prefix string) (found []string) {
	t.Helper()
	described, err := on.Admin.DescribeTopicConfigs(t.Context(), topic)
	require.NoError(t, err)
	for _, config := range described[0].Configs {
		if config.Source == kmsg.ConfigSourceDynamicTopicConfig && strings.HasPrefix(config.Key, prefix) {
			found = append(found, config.Key+"="+config.MaybeValue())
		}
	}
	slices.Sort(found)
	return found
}
