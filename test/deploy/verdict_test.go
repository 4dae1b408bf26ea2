package deploy_test

import (
	"bytes"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

const (
	// faultWithin is the time from a fault until every consumer of the verdict shows it, including a firing alert.
	faultWithin = 30 * time.Second
	// healthyWithin is generous, because several brokers start at the same time.
	healthyWithin = 2 * time.Minute
	// concurrentRows limits the load. The processes of all rows would saturate two slow cores, and requests would time out.
	concurrentRows = 4
)

// fault is a row of the table. Two deployments experience it at the same time.
type fault struct {
	name string
	// The first route's source and target are on a cluster that never fails, unless the row has its own cluster.
	sourceBrokers, targetBrokers int
	settings                     string // more keys of the first route

	provoke func(*testing.T, *incident)
	want    status.Code                         // of the first route; the second route must be healthy all the time
	during  func(*testing.T, *mirrorDeployment) // more checks while the fault lasts

	repair func(*testing.T, *incident)
	after  status.Code // of the first route after the repair; empty means healthy and ready
}

func faults() []fault {
	killSource := func(t *testing.T, in *incident) { t.Helper(); require.NoError(t, lastBroker(in.source).Kill()) }
	startSource := func(t *testing.T, in *incident) {
		t.Helper()
		require.NoError(t, lastBroker(in.source).Start(t.Context()))
	}
	return []fault{
		{name: "source down", sourceBrokers: 1, provoke: killSource, want: status.SourceUnreachable, repair: startSource},
		{name: "source hanging", sourceBrokers: 1, provoke: freezeSource, want: status.SourceUnreachable, repair: resumeSource},
		{name: "one of two source brokers down", sourceBrokers: 2, provoke: killSource, want: status.SourcePartitionOffline, repair: startSource},
		{
			name: "target down", targetBrokers: 1, provoke: killTarget, want: status.TargetUnreachable, repair: startTarget,
			during: requirePartialView,
		},
		{
			name: "halted partition", provoke: writeOversizedRecord, want: status.RecordTooLarge, repair: raiseSizeLimit,
			settings: "sync: {configs: {exclude: [max.message.bytes]}}", // config sync would repair the fault
		},
		{name: "misspelled topic", provoke: addMisspelledTopic, want: status.TopicMissing, repair: removeMisspelledTopic},
		{name: "missing ACL", provoke: revokeWrite, want: status.ACLMissing, repair: grantWrite},
		{name: "failed over", sourceBrokers: 1, provoke: failOver, want: status.FailedOver, repair: retire, after: status.Retired},
	}
}

// TestEveryConsumerOfTheVerdictAgrees provokes each major fault on real brokers. The commands, the API, /readyz, the
// metrics and the unchanged alert rules in a real Prometheus must agree on the fault within 30 s. They must agree that
// the routes are healthy before the fault and after its repair.
func TestEveryConsumerOfTheVerdictAgrees(t *testing.T) {
	testkit.Integration(t)
	testkit.Alone(t)
	needs(t, "prometheus")
	binary(t, "causeway")
	stable := startBrokers(t, 1)
	for some := range slices.Chunk(faults(), concurrentRows) {
		runRows(t, some, stable)
	}
}

// runRows runs rows at the same time, whatever the value of -parallel, because most of the time is spent waiting for alerts.
// They pass through the phases together, because a broker that starts takes the CPU from the rows that measure time.
func runRows(t *testing.T, some []fault, stable *kafkatest.Cluster) {
	t.Helper()
	var healthy, checked, rows sync.WaitGroup
	healthy.Add(len(some))
	checked.Add(len(some))
	for _, f := range some {
		rows.Go(func() {
			markHealthy, markChecked := sync.OnceFunc(healthy.Done), sync.OnceFunc(checked.Done)
			defer markChecked() // a row that fails or is not selected must not block the others
			defer markHealthy()
			t.Run(f.name, func(t *testing.T) {
				in := newIncident(t, &f, stable)
				in.each(t, "before", func(t *testing.T, d *mirrorDeployment) {
					t.Helper()
					d.spreadPartitions(t)
					d.awaitHealthy(t, "")
				})
				markHealthy()
				healthy.Wait()

				in.began = time.Now()
				f.provoke(t, in)
				in.each(t, "during", func(t *testing.T, d *mirrorDeployment) {
					t.Helper()
					d.awaitFault(t, in.began, f.want)
					if f.during != nil {
						f.during(t, d)
					}
				})
				markChecked()
				checked.Wait()

				f.repair(t, in)
				in.each(t, "after", func(t *testing.T, d *mirrorDeployment) {
					t.Helper()
					d.awaitHealthy(t, f.after)
					d.requireOtherRouteUnaffected(t, in.began)
				})
			})
		})
	}
	rows.Wait()
}

func lastBroker(c *kafkatest.Cluster) *kafkatest.Broker { return c.Broker(len(c.Brokers()) - 1) }

func freezeSource(t *testing.T, in *incident) {
	t.Helper()
	require.NoError(t, in.source.Broker(0).Pause())
}

func resumeSource(t *testing.T, in *incident) {
	t.Helper()
	require.NoError(t, in.source.Broker(0).Resume())
}

func killTarget(t *testing.T, in *incident) {
	t.Helper()
	require.NoError(t, in.target.Broker(0).Kill())
	produce(t, in.source, in.topic, []byte("an order that cannot be copied"))
}

func startTarget(t *testing.T, in *incident) {
	t.Helper()
	require.NoError(t, in.target.Broker(0).Start(t.Context()))
}

// writeOversizedRecord halts one partition. The other partition of the topic continues.
func writeOversizedRecord(t *testing.T, in *incident) {
	t.Helper()
	setSizeLimit(t, in, "10000")
	produceTo(t, in.source, in.topic, 0, incompressible(20000))
}

func raiseSizeLimit(t *testing.T, in *incident) {
	t.Helper()
	setSizeLimit(t, in, "1000000")
}

func setSizeLimit(t *testing.T, in *incident, limit string) {
	t.Helper()
	admin, topics := kadm.NewClient(in.target.Client(t)), in.targetTopics()
	altered, err := admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "max.message.bytes", Value: &limit}}, topics...)
	require.NoError(t, err)
	for _, topic := range altered {
		require.NoError(t, topic.Err, topic.ErrMessage)
	}
}

func addMisspelledTopic(t *testing.T, in *incident) {
	t.Helper()
	for _, d := range in.deployments {
		d.reload(t, bytes.Replace(d.config, []byte("["+in.topic+"]"), []byte("["+in.topic+", paymnets]"), 1))
	}
}

func removeMisspelledTopic(t *testing.T, in *incident) {
	t.Helper()
	for _, d := range in.deployments {
		d.reload(t, d.config)
	}
}

// revokeWrite denies Write to the mirror. The target topics stay open to all others, so that the inventory has no item.
func revokeWrite(t *testing.T, in *incident) {
	t.Helper()
	createACLs(t, in, onTargetTopics(in).Allow("User:*").Operations(kadm.OpAll))
	createACLs(t, in, onTargetTopics(in).Deny("User:ANONYMOUS").Operations(kadm.OpWrite))
	produce(t, in.source, in.topic, []byte("an order that the mirror may not write"))
}

func grantWrite(t *testing.T, in *incident) {
	t.Helper()
	_, err := kadm.NewClient(in.target.Client(t)).DeleteACLs(t.Context(), onTargetTopics(in).Deny().DenyHosts().Operations(kadm.OpWrite))
	require.NoError(t, err)
}

func onTargetTopics(in *incident) *kadm.ACLBuilder {
	return kadm.NewACLs().Topics(in.targetTopics()...).ResourcePatternType(kadm.ACLPatternLiteral)
}

func createACLs(t *testing.T, in *incident, acls *kadm.ACLBuilder) {
	t.Helper()
	created, err := kadm.NewClient(in.target.Client(t)).CreateACLs(t.Context(), acls)
	require.NoError(t, err)
	for _, acl := range created {
		require.NoError(t, acl.Err, acl.ErrMessage)
	}
}

// failOver kills the source for good. The 30 s begin when the failover has finished.
func failOver(t *testing.T, in *incident) {
	t.Helper()
	require.NoError(t, in.source.Broker(0).Kill())
	in.each(t, "failover", func(t *testing.T, d *mirrorDeployment) {
		t.Helper()
		await(t, in.began.Add(faultWithin), "a failover is possible", func() error { return d.checkFailoverPossible(t) })
		d.processes[0].succeed(t, "failover", "--route", d.routes[0], "--yes")
	})
	in.began = time.Now()
}

func retire(t *testing.T, in *incident) {
	t.Helper()
	for _, d := range in.deployments {
		d.processes[0].succeed(t, "cutovers", "retire", "--route", d.routes[0], "--yes")
	}
}
