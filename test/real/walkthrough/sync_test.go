package walkthrough_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// syncSite is a mirror between two brokers with authorizers. An independent client changes and reads both.
type syncSite struct {
	*site

	source, target *kadm.Client
}

// TestConfigsAndACLsFollowTheSource follows "ACLs" in docs/guides/standby.md, with renamed topics. It then changes
// configs and ACLs on the source, kills the mirror in between, and counts the requests that change the target.
func TestConfigsAndACLsFollowTheSource(t *testing.T) {
	t.Parallel()
	source, target := startWithAuthorizers(t)
	writes := target.Broker(0).Proxy().CountRequests(kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs, kmsg.CreateACLs, kmsg.DeleteACLs)
	s := &syncSite{
		source: kadm.NewClient(source.Client(t)), target: kadm.NewClient(target.Client(t)),
		site: newSite(t, standbyGuide, "kafka-a:9092", source.Bootstrap()[0], "kafka-b:9092", target.ProxyBootstrap()[0],
			`["orders.*"]`, `["orders.*"], rename: "{source}.{topic}", discover_interval: 300ms`),
	}
	source.CreateTopic(t, "orders", 2, map[string]string{"retention.ms": "3600000"})
	u1 := grant(t, s.source, kadm.NewACLs().Topics("orders").Allow("User:u1").Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral))
	grant(t, s.source, kadm.NewACLs().Topics("ord").Groups("g").Allow("User:u2").Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternPrefixed))
	grant(t, s.source, kadm.NewACLs().Topics("orders").Deny("User:u3").Operations(kadm.OpWrite).ResourcePatternType(kadm.ACLPatternLiteral))
	grant(t, s.source, kadm.NewACLs().Topics("orders").Allow("User:u4").Operations(kadm.OpAll).ResourcePatternType(kadm.ACLPatternLiteral))
	grant(t, s.target, kadm.NewACLs().Topics("sjc1.orders").Allow("User:u9").Operations(kadm.OpWrite).ResourcePatternType(kadm.ACLPatternLiteral))

	start := s.Block("start")
	s.Run(start[0].With(localState))
	s.step("preview")
	planned := s.plannedOffline()
	require.Zero(t, writes.Load(), "a dry run changes nothing")
	mirror := s.start("mirror", start[1].With(localState))
	kept := []string{
		"ALLOW User:u2 READ PREFIXED sjc1.ord", "ALLOW User:u2 READ PREFIXED g", "DENY User:u3 WRITE LITERAL sjc1.orders",
		"ALLOW User:u4 READ LITERAL sjc1.orders", "ALLOW User:u4 DESCRIBE_CONFIGS LITERAL sjc1.orders", "ALLOW User:u9 WRITE LITERAL sjc1.orders",
	}
	s.awaitACLs(append(kept, "ALLOW User:u1 READ LITERAL sjc1.orders")...)
	s.awaitRounds(2)
	require.Subset(t, s.reasons(events.ACLSynced), planned, "the dry run prints the same plan")
	s.Run(command("causeway sync plan"))

	mirror.Kill() // the next process must still know which topics and ACLs the route created
	_, err := s.source.DeleteACLs(t.Context(), u1)
	require.NoError(t, err)
	s.alter(s.target, "sjc1.orders", kadm.AlterConfig{Name: "min.insync.replicas", Value: new("2")})
	mirror.Start()
	s.awaitACLs(kept...)
	s.awaitRounds(2)

	before := writes.Load()
	s.alter(s.source, "orders", kadm.AlterConfig{Name: "retention.ms", Value: new("7200000")}, kadm.AlterConfig{Name: "compression.type", Value: new("lz4")})
	s.awaitConfig("retention.ms", "7200000")
	s.alter(s.source, "orders", kadm.AlterConfig{Op: kadm.DeleteConfig, Name: "retention.ms"})
	s.awaitConfig("retention.ms", "604800000")
	s.awaitRounds(2)
	// A round can repeat a change that the broker does not show yet, so only the count without a difference is exact.
	after := writes.Load()
	require.GreaterOrEqual(t, after-before, int64(2))
	s.awaitRounds(3)
	require.Equal(t, after, writes.Load(), "a round without a difference must send no change")
	s.awaitConfig("min.insync.replicas", "2")
	require.Len(t, slices.Compact(slices.Sorted(slices.Values(s.reasons(events.ConfigSynced)))), 3)
	require.Empty(t, slices.Concat(s.reasons(events.ConfigConflict), s.reasons(events.TargetChanged), s.reasons(events.ACLSyncFailed)))
}

func startWithAuthorizers(t *testing.T) (source, target *kafkatest.Cluster) {
	t.Helper()
	var group errgroup.Group
	for _, side := range []struct {
		cluster             **kafkatest.Cluster
		version, authorizer string
	}{
		{&source, kafkatest.Kafka3, "kafka.security.authorizer.AclAuthorizer"},
		{&target, kafkatest.Kafka4, "org.apache.kafka.metadata.authorizer.StandardAuthorizer"},
	} {
		group.Go(func() (err error) {
			c := side.cluster
			*c, err = kafkatest.Open(t.Context(), kafkatest.Options{
				Version: side.version, Proxy: true, LongSessions: true, Heap: "256m",
				Config: map[string]string{"authorizer.class.name": side.authorizer, "super.users": "User:ANONYMOUS"},
			})
			if err == nil {
				t.Cleanup(func() { require.NoError(t, (*c).Close()) })
				testkit.KeepLog(t, "broker "+side.version, (*c).Broker(0).Log)
			}
			return err
		})
	}
	require.NoError(t, group.Wait())
	return source, target
}

// grant creates ACLs for all hosts, and waits until the broker lists them.
func grant(t *testing.T, on *kadm.Client, b *kadm.ACLBuilder) *kadm.ACLBuilder {
	t.Helper()
	want := len(listACLs(t.Context(), on))
	created, err := on.CreateACLs(t.Context(), b)
	require.NoError(t, err)
	testkit.AwaitTrue(t, func() bool { return len(listACLs(t.Context(), on)) == want+len(created) })
	return b.AllowHosts("*") // a filter needs the hosts
}

// listACLs returns the sorted ACLs of a cluster, without the mirror's direction tag.
func listACLs(ctx context.Context, on *kadm.Client) (all []string) {
	filter := kadm.NewACLs().AnyResource().ResourcePatternType(kadm.ACLPatternAny).Allow().AllowHosts().Deny().DenyHosts().Operations()
	results, err := on.DescribeACLs(ctx, filter)
	if err != nil {
		return []string{err.Error()}
	}
	for i := range results {
		for _, a := range results[i].Described {
			if a.Principal != "User:__causeway" {
				all = append(all, fmt.Sprintf("%s %s %s %s %s", a.Permission, a.Principal, a.Operation, a.Pattern, a.Name))
			}
		}
	}
	slices.Sort(all)
	return all
}

func (s *syncSite) awaitACLs(want ...string) {
	s.t.Helper()
	want = slices.Sorted(slices.Values(want))
	testkit.Await(s.t, func() error {
		if got := listACLs(s.t.Context(), s.target); !slices.Equal(got, want) {
			return fmt.Errorf("the target has the ACLs %q instead of %q", got, want)
		}
		return nil
	})
}

func (s *syncSite) alter(on *kadm.Client, topic string, configs ...kadm.AlterConfig) {
	s.t.Helper()
	results, err := on.AlterTopicConfigs(s.t.Context(), configs, topic)
	require.NoError(s.t, err)
	require.NoError(s.t, results[0].Err)
}

func (s *syncSite) awaitConfig(key, value string) {
	s.t.Helper()
	testkit.AwaitTrue(s.t, func() bool {
		described, err := s.target.DescribeTopicConfigs(s.t.Context(), "sjc1.orders")
		return err == nil && slices.ContainsFunc(described[0].Configs, func(c kadm.Config) bool { return c.Key == key && c.MaybeValue() == value })
	}, "%s=%s", key, value)
}

// awaitRounds waits until n more rounds have ended.
func (s *syncSite) awaitRounds(n int) {
	s.t.Helper()
	for range n {
		since := time.Now()
		testkit.AwaitTrue(s.t, func() bool {
			var plan api.SyncPlan
			err := s.api.Get("/api/v1/sync/plan").Decode(&plan)
			return err == nil && plan.ACLs.LastSync != nil && plan.ACLs.LastSync.After(since)
		})
	}
}

func (s *syncSite) reasons(kind events.Type) (all []string) {
	s.t.Helper()
	var listed api.List[events.Event]
	require.NoError(s.t, s.api.Get("/api/v1/events?type="+string(kind)).Decode(&listed))
	for i := range listed.Items {
		all = append(all, listed.Items[i].Reason)
	}
	return all
}

// plannedOffline returns the pending changes of a dry run.
func (s *syncSite) plannedOffline() (all []string) {
	s.t.Helper()
	out := s.Run(command("causeway sync plan --offline --config causeway.yaml -o json"))
	var plan metasync.Plan
	require.NoError(s.t, json.Unmarshal([]byte(out), &plan))
	for i := range plan.Changes {
		if c := &plan.Changes[i]; c.Status == metasync.Pending {
			all = append(all, c.String())
		}
	}
	require.Len(s.t, all, 7, "six ACLs and the direction tag: %s", out)
	return all
}
