package inventory

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestMain(m *testing.M) { kafkatest.Main(m) }

// newJob returns the job of a route that mirrors one topic, with group sync off.
func newJob(t testing.TB, source, target []string, topic string) *Job {
	t.Helper()
	connect := func(role string, bootstrap []string) *clients.Set {
		set, err := clients.New(role, cluster.Config{Name: role, Bootstrap: bootstrap}, hclog.NewNullLogger())
		require.NoError(t, err)
		t.Cleanup(set.Close)
		return set
	}
	return New(Config{}, Deps{
		Log: hclog.NewNullLogger(), Source: connect(cluster.RoleSource, source), Target: connect(cluster.RoleTarget, target),
		Topics: func() ([]metasync.Topic, bool) {
			return []metasync.Topic{{Source: topic, Target: topic, Partitions: 1}}, true
		},
	})
}

// await waits until the job has a current observation with exactly the given items. It refreshes the job if asked to.
func await(t testing.TB, j *Job, refresh bool, want ...string) {
	t.Helper()
	slices.Sort(want)
	testkit.Await(t, func() error {
		var err error
		if refresh {
			err = j.Refresh(t.Context())
		}
		o := j.Observation()
		if got := items(o.Current(time.Now(), status.InventoryUnknown)); !slices.Equal(want, got) {
			return errors.Join(fmt.Errorf("items are %v, want %v: %v", got, want, o.Conditions), err)
		}
		return nil
	})
}

func TestRunRetriesSoonAndAnOutageKeepsTheItems(t *testing.T) {
	t.Parallel()
	kfaketest.Simulate(t, func(t *kfaketest.T) {
		source := kfaketest.NewCluster(t, kfake.SeedTopics(1, "orders"))
		target := kfaketest.NewCluster(t, kfake.SeedTopics(1, "orders"))
		j := newJob(t, source.ListenAddrs(), target.ListenAddrs(), "orders")
		acl := acls("allow app write transactional_id tx")
		require.Empty(t, j.deps.Source.Admin.CreateBindings(t.Context(), acl))
		require.NoError(t, j.deps.Source.Groups.CommitGroup(t.Context(), "audit", groups.Offsets{{Topic: "orders"}: {}}, false))
		require.NoError(t, j.deps.Source.Groups.SaveGroupMetadata(t.Context(), "__causeway.loops", map[string]string{"orders": "lineage"}))
		await(t, j, false, item(status.InventoryUnknown, ""))
		require.Zero(t, j.ReadAt())

		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		started := time.Now()
		running.Go(func() { j.Run(t.Context()) })
		unselected := item(status.IdleGroupNotSelected, "audit")
		await(t, j, false, unselected, item(status.ACLNotOnTarget, acl[0].String()))
		require.Empty(t, j.deps.Target.Admin.CreateBindings(t.Context(), acl))
		await(t, j, false, unselected)

		require.Less(t, time.Since(started), interval, "the job has waited for its next regular run")

		source.Close()
		require.Error(t, j.Refresh(t.Context()))
		require.WithinRange(t, j.ReadAt(), time.Now().Add(-validity), time.Now())
		await(t, j, false, unselected)
	})
}

// A rebuild refreshes the inventory before its partitions have started, when ACL sync does not cover the topic yet.
func TestRunRetriesSoonAfterARefreshHasFoundAnItem(t *testing.T) {
	t.Parallel()
	kfaketest.Simulate(t, func(t *kfaketest.T) {
		source := kfaketest.NewCluster(t, kfake.SeedTopics(1, "orders"))
		target := kfaketest.NewCluster(t, kfake.SeedTopics(1, "orders"))
		j := newJob(t, source.ListenAddrs(), target.ListenAddrs(), "orders")
		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		started := time.Now()
		running.Go(func() { j.Run(t.Context()) })
		await(t, j, false)

		acl := acls("allow app write transactional_id tx")
		require.Empty(t, j.deps.Source.Admin.CreateBindings(t.Context(), acl))
		await(t, j, true, item(status.ACLNotOnTarget, acl[0].String()))
		require.Empty(t, j.deps.Target.Admin.CreateBindings(t.Context(), acl))
		await(t, j, false)
		require.Less(t, time.Since(started), interval, "the job has waited for its next regular run")
	})
}

func TestACLThatIsNewerThanTheLatestSyncIsNoItem(t *testing.T) {
	t.Parallel()
	source := kfaketest.NewCluster(t, kfake.SeedTopics(1, "orders"))
	target := kfaketest.NewCluster(t, kfake.SeedTopics(1, "orders"))
	j := newJob(t, source.ListenAddrs(), target.ListenAddrs(), "orders")
	acl := acls("allow app write transactional_id tx")
	j.deps.SyncNow = func(ctx context.Context, kind metasync.Kind) bool {
		return kind == metasync.ACLs && len(j.deps.Target.Admin.CreateBindings(ctx, acl)) == 0
	}
	await(t, j, true)

	require.Empty(t, j.deps.Source.Admin.CreateBindings(t.Context(), acl))
	require.NoError(t, j.Refresh(t.Context()))
	require.Empty(t, j.Observation().Conditions)
}

func TestConfigThatIsNewerThanTheLatestSyncIsAnItemOnlyIfSyncFails(t *testing.T) {
	t.Parallel()
	source := kfaketest.NewCluster(t, kfake.SeedTopics(1, "orders"))
	target := kfaketest.NewCluster(t, kfake.SeedTopics(1, "orders"))
	j := newJob(t, source.ListenAddrs(), target.ListenAddrs(), "orders")
	j.deps.SyncNow = func(ctx context.Context, kind metasync.Kind) bool {
		return kind == metasync.Configs && j.deps.Target.Admin.SetTopicConfig(ctx, "orders", "retention.ms", "1000") == nil
	}
	await(t, j, true)
	itemsAfter := func(retention string) []string {
		require.NoError(t, j.deps.Source.Admin.SetTopicConfig(t.Context(), "orders", "retention.ms", retention))
		require.NoError(t, j.Refresh(admin.ConfigsSince(t.Context(), admin.Now())))
		return items(j.Observation().Conditions)
	}

	require.Empty(t, itemsAfter("1000"))
	require.Equal(t, []string{item(status.ConfigDiffers, "orders")}, itemsAfter("2000"))
}

func TestDeniedMarkersAreAnItem(t *testing.T) {
	t.Parallel()
	fake := kfaketest.NewCluster(t, kfake.SeedTopics(1, "orders"))
	j := newJob(t, fake.ListenAddrs(), fake.ListenAddrs(), "orders")
	denial := fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.WriteTxnMarkers}, Err: kerr.ClusterAuthorizationFailed, Count: -1})
	await(t, j, true, item(status.FenceUnavailable, partFence))
	denial.Remove()
	await(t, j, true)
}

func TestActiveGroupsWithoutACommitAreItems(t *testing.T) {
	t.Parallel()
	fake := kfaketest.NewCluster(t, kfake.NumBrokers(2), kfake.SeedTopics(1, "orders", "clicks"))
	for group, opts := range map[string][]kgo.Opt{
		"classic": {kgo.ConsumeTopics("orders")}, "other": {kgo.ConsumeTopics("clicks")}, "kip848": {kgo.ConsumeTopics("orders"), kgo.ServerSideBalancer()},
	} {
		consumer, err := kgo.NewClient(append(opts, kgo.SeedBrokers(fake.ListenAddrs()...), kgo.ConsumerGroup(group), kgo.DisableAutoCommit())...)
		require.NoError(t, err)
		t.Cleanup(consumer.Close)
	}
	await(t, newJob(t, fake.ListenAddrs(), fake.ListenAddrs(), "orders"), true, item(status.GroupNotSelected, "classic"), item(status.GroupNotSelected, "kip848"))
}

func TestAddedPartitionsAreReportedOnce(t *testing.T) {
	t.Parallel()
	fake := kfaketest.NewCluster(t, kfake.SeedTopics(1, "orders"))
	j, calls := newJob(t, fake.ListenAddrs(), fake.ListenAddrs(), "orders"), 0
	j.deps.TopicsChanged = func() { calls++ }
	j.checkLeaders(t.Context())
	require.Zero(t, calls)
	client := kfaketest.NewClient(t, fake)
	_, err := kadm.NewClient(client).CreatePartitions(t.Context(), 1, "orders")
	require.NoError(t, err)
	j.checkLeaders(t.Context())
	j.checkLeaders(t.Context())
	require.Equal(t, 1, calls)
}

func TestNewTopicIsNotCoveredBeforeItIsRead(t *testing.T) {
	t.Parallel()
	var topics []metasync.Topic
	j := New(Config{}, Deps{Source: &clients.Set{}, Topics: func() ([]metasync.Topic, bool) { return topics, true }})
	await(t, j, true)
	topics = []metasync.Topic{{Source: "orders"}}
	await(t, j, false, item(status.InventoryIncomplete, partTopics))
}

// The source is not a shared broker, because it needs an authorizer, and its users would be items of every other test.
func TestInventoryOfRealBrokers(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	ctx := t.Context()
	topic := kafkatest.Name(t, "")
	target := kafkatest.Shared(t, kafkatest.Kafka4)
	source := kafkatest.Start(t, kafkatest.Options{Config: map[string]string{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found": "true",
		"share.coordinator.state.topic.replication.factor": "1", "share.coordinator.state.topic.min.isr": "1",
		"share.coordinator.state.topic.num.partitions": "1",
	}})
	source.CreateTopic(t, topic, 1, nil)
	target.CreateTopic(t, topic, 1, nil)
	j := newJob(t, source.Bootstrap(), target.Bootstrap(), topic)
	await(t, j, true)
	await(t, newJob(t, source.Bootstrap(), source.Bootstrap(), topic), true)
	toSecured := newJob(t, target.Bootstrap(), source.Bootstrap(), topic)
	require.NoError(t, toSecured.Refresh(ctx))
	require.Contains(t, items(toSecured.Observation().Conditions), item(status.AccessNotChecked, partACLs))

	require.NoError(t, source.Client(t).ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr())
	source.Client(t, kgo.ConsumerGroup("classic"), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit())
	source.Client(t, kgo.ConsumerGroup("kip848"), kgo.ConsumeTopics(topic), kgo.ConsumeRegex(), kgo.DisableAutoCommit(), kgo.ServerSideBalancer())
	source.SetTopicConfig(t, topic, "max.message.bytes", "5000000")
	require.NoError(t, j.deps.Source.Groups.CommitGroup(ctx, "audit", groups.Offsets{{Topic: topic}: {}}, false))
	source.Client(t, kgo.ShareGroup("queue"), kgo.ConsumeTopics(topic))
	require.Empty(t, j.deps.Source.Admin.CreateBindings(ctx, acls("allow app write transactional_id tx")))
	client := kadm.NewClient(source.Client(t))
	_, err := client.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: "app", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"}})
	require.NoError(t, err)
	_, err = client.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new("app")}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1000}},
	}})
	require.NoError(t, err)
	readable := []string{
		item(status.ConfigDiffers, topic), item(status.IdleGroupNotSelected, "audit"), item(status.ShareGroupNotSynced, "queue"),
		item(status.GroupNotSelected, "classic"), item(status.GroupNotSelected, "kip848"),
	}
	await(t, j, true, slices.Concat(readable, []string{
		item(status.AccessNotRestricted, partACLs), item(status.ScramUserMissing, "app"), item(status.QuotaMissing, "user=app"),
	})...)

	// The broker is its own controller, and needs ClusterAction.
	require.Empty(t, j.deps.Source.Admin.CreateBindings(ctx, acls("allow ANONYMOUS cluster_action cluster kafka-cluster")))
	readable = append(readable, item(status.InventoryIncomplete, partGroups))
	for _, part := range []string{partACLs, partUsers, partQuotas} {
		readable = append(readable, item(status.AccessNotChecked, part))
	}
	await(t, j, true, readable...)
	denied, _ := status.Find(j.Observation().Conditions, status.InventoryIncomplete)
	require.Contains(t, denied.Message, cluster.ACLOnCluster("Describe").String())
}

func TestOldSourceHasNoItemsThatItCannotList(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	topic, old := kafkatest.Name(t, ""), kafkatest.Shared(t, kafkatest.Kafka0)
	old.CreateTopic(t, topic, 1, nil)
	// Kafka 0.10 has neither DescribeAcls nor transaction markers.
	await(t, newJob(t, old.Bootstrap(), old.Bootstrap(), topic), true, "access_not_checked:acls", "fence_unavailable:fence")
}
