package failover

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/controller/lag"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/javaclient"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// syncingMirror returns a mirror of the scenario's topics. It syncs the groups whose names start with
// kafkatest.Name(t, name), and its own progress group has such a name too.
func (s *scenario) syncingMirror(t *testing.T, name string, clustered bool, interval string) *mirror {
	t.Helper()
	more := fmt.Sprintf("sync: {groups: {include: [\"%[1]s.*\"], interval: %[2]s}}\n  progress_group: %[1]s-progress", kafkatest.Name(t, name), interval)
	return newMirror(t, name, clustered, routeSpec{s.source.Bootstrap(), s.target.Bootstrap(), s.topics(), more})
}

// awaitCheckpoints waits until the stored checkpoints of the mirror are at the end of the source's logs.
func (s *scenario) awaitCheckpoints(t *testing.T, m *mirror) {
	t.Helper()
	s.awaitEnds(t, m, func(p harness.Partition) int64 { return p.Committed })
}

func (s *scenario) awaitEnds(t *testing.T, m *mirror, offset func(harness.Partition) int64) {
	t.Helper()
	ends, err := kadm.NewClient(s.source.Client(t)).ListEndOffsets(t.Context(), s.topics()...)
	require.NoError(t, errors.Join(err, ends.Error()))
	m.api().AwaitPartitions("", len(s.topics())*partitions, func(p harness.Partition) bool {
		return offset(p) == ends[p.Topic][p.Partition].Offset
	})
}

func TestJavaGroupContinuesWithTheNextRecordAfterTheSourceIsKilled(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	target := kafkatest.Shared(t, kafkatest.Kafka3)
	s := newScenario(t, kafkatest.Start(t, kafkatest.Options{Config: map[string]string{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found": "true",
	}}), target)
	s.produceCompacted(t, 400)
	s.produce(t, 0, 200)

	// The killed mirrors store no checkpoint before the kill, so they must find the offsets of their copies on the target.
	killed := []*mirror{s.syncingMirror(t, "killed", false, "1s"), s.syncingMirror(t, "cluster", true, "1s")}
	mirrors := append([]*mirror{s.syncingMirror(t, "plain", false, "1s")}, killed...)
	for _, m := range killed {
		m.commitInterval = "1h"
	}
	for _, m := range mirrors {
		m.start()
	}
	for _, m := range killed {
		s.awaitEnds(t, m, func(p harness.Partition) int64 { return p.Acked })
		m.kill()
		m.commitInterval = "200ms"
	}
	s.produce(t, 200, 400)
	for _, m := range killed {
		m.start()
	}
	s.requireCheckOfProgressGroup(t, mirrors[0])
	for _, m := range mirrors {
		s.awaitCheckpoints(t, m)
	}
	s.awaitProgressGroup(t, kafkatest.Name(t, "plain")+"-progress")
	killed[0].kill() // the next process has only the stored offset map
	killed[0].start()

	// In the transactional topic, the group stops inside a transaction, at a marker that an aborted transaction follows,
	// at a marker that a committed transaction follows, and in the records that were written after the kill.
	limits := map[string][]int{"part": {7, txnRecords, 2 * txnRecords, 233}, "zero": make([]int, partitions)}
	want, before := s.all(t), map[string][]javaclient.Record{}
	eachGroup := func(do func(m *mirror, group string, limits []int)) {
		for _, m := range mirrors {
			for kind := range limits {
				do(m, kafkatest.Name(t, m.name)+"-"+kind, limits[kind])
			}
		}
	}
	eachGroup(func(_ *mirror, group string, limits []int) {
		before[group] = s.readOnSource(t, group, map[string][]int{s.dense: limits, s.transactional: limits, s.compacted: limits})
	})
	s.requireRealGroupIsProtected(t, kafkatest.Name(t, "plain")+"-part")
	admin := kadm.NewClient(target.Client(t))
	eachGroup(func(m *mirror, group string, limits []int) { // the first commit that reaches the target must already be exact
		testkit.Await(t, func() error {
			synced, err := s.syncedOffsets(t, admin, m.name, group)
			// A round between the join of the consumer and its commit gives the group the log start offsets.
			if err == nil && limits[0] > 0 && synced[m.name+"."+s.dense][0] == 0 {
				return fmt.Errorf("the commit of group %s is not synced yet", group)
			}
			return err
		})
	})
	require.NoError(t, s.source.Broker(0).Kill())

	eachGroup(func(m *mirror, group string, limits []int) {
		t.Log("group", group)
		require.Len(t, before[group], len(s.topics())*(limits[0]+limits[1]+limits[2]+limits[3]))
		requireExact(t, want, processed(before[group], s.readOnTarget(t, m.name, group, nil)))
		synced, err := committed(t, admin, kafkatest.Name(t, m.name)+"-progress")
		require.NoError(t, err)
		require.Empty(t, synced, "the progress group was synced to the target")
	})
}

// requireRealGroupIsProtected names a stopped consumer group as the progress group.
func (s *scenario) requireRealGroupIsProtected(t *testing.T, group string) {
	t.Helper()
	log := events.NewLog(route.Route{}, "", 10, hclog.NewNullLogger(), prometheus.NewRegistry())
	source, err := clients.New(cluster.RoleSource, cluster.Config{Bootstrap: s.source.Bootstrap()}, hclog.NewNullLogger())
	require.NoError(t, err)
	defer source.Close()
	before, err := source.Groups.GroupOffsets(t.Context(), group)
	require.NoError(t, err)
	state := lag.GroupState{Tag: lag.Tag(route.Route{}, "target"), Offsets: map[route.Partition]route.Offset{{Topic: s.dense}: 400}}
	lag.NewPublisher(group, source.Groups, log).Publish(t.Context(), state)
	after, err := source.Groups.GroupOffsets(t.Context(), group)
	require.NoError(t, err)
	require.Equal(t, before, after)
	require.Len(t, log.Since(0), 1)
}

// requireCheckOfProgressGroup runs `causeway check` against the source's authorizer, with a progress group that is
// usable, and with one that the principal may only describe.
func (s *scenario) requireCheckOfProgressGroup(t *testing.T, m *mirror) {
	t.Helper()
	admin := kadm.NewClient(s.source.Client(t))
	_, err := admin.CreateACLs(t.Context(), kadm.NewACLs().Groups("denied").ResourcePatternType(kadm.ACLPatternLiteral).
		Allow("User:ANONYMOUS").AllowHosts("*").Operations(kadm.OpDescribe))
	require.NoError(t, err)
	check := func(group string) harness.Result {
		config := filepath.Join(m.worker.Dir, "causeway.yaml")
		return harness.Run(t, "causeway", "check", "--state", "state", "--config", config, "--progress-group", group)
	}
	check("allowed").OK(t)
	offsets, _ := committed(t, admin, "allowed") // some brokers return an error for an unknown group
	require.Empty(t, offsets, "the check has committed an offset")
	testkit.AwaitTrue(t, func() bool { // the broker applies a new ACL asynchronously
		result := check("denied")
		return result.Code != 0 && strings.Contains(result.String(), "GROUP_AUTHORIZATION_FAILED")
	})
}

func (s *scenario) awaitProgressGroup(t *testing.T, group string) {
	t.Helper()
	onSource := kadm.NewClient(s.source.Client(t))
	testkit.Await(t, func() error {
		offsets, err := committed(t, onSource, group)
		if len(offsets) != len(s.topics()) {
			return fmt.Errorf("the progress group has the offsets %v: %w", offsets, err)
		}
		return nil
	})
}
