package deploy_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// fault is a row of the table. Two deployments experience it at the same time.
type fault struct {
	name string

	// The first route uses the shared clusters, unless the row has options for its own source.
	source       *kafkatest.Options
	withinSource bool   // the first route's target is its source cluster
	settings     string // more keys of the first route

	provoke func(*testing.T, *incident)
	want    status.Code                         // of the first route; the second route must be healthy all the time
	during  func(*testing.T, *mirrorDeployment) // more checks while the fault lasts

	repair func(*testing.T, *incident)
	after  status.Code // of the first route after the repair; empty means healthy and ready
}

func faults() []fault {
	// The session timeout is the time until the cluster notices a killed broker.
	twoBrokers := &kafkatest.Options{Brokers: 2, Proxy: true, Config: map[string]string{"broker.session.timeout.ms": "15000"}}
	withACLs := &kafkatest.Options{Proxy: true, LongSessions: true, Config: map[string]string{
		"authorizer.class.name":          "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"allow.everyone.if.no.acl.found": "true",
	}}
	return []fault{
		{name: "target down", provoke: refuseTarget, want: status.TargetUnreachable, during: requirePartialView, repair: healLinks},
		{name: "failed over", provoke: failOver, want: status.FailedOver, repair: retire, after: status.Retired},
		{
			name: "halted partition", provoke: writeOversizedRecord, want: status.RecordTooLarge, repair: raiseSizeLimit,
			settings: "sync: {configs: {exclude: [max.message.bytes]}}", // config sync would repair the fault
		},
		{name: "source down", provoke: refuseSource, want: status.SourceUnreachable, repair: healLinks},
		{name: "source hanging", provoke: freezeSource, want: status.SourceUnreachable, repair: healLinks},
		{
			name: "one of two source brokers down", source: twoBrokers,
			provoke: killSourceBroker, want: status.SourcePartitionOffline, repair: startSourceBroker,
		},
		{name: "misspelled topic", provoke: addMisspelledTopic, want: status.TopicMissing, repair: removeMisspelledTopic},
		{
			// The readiness has a limit if only the target has an authorizer.
			name: "missing ACL", source: withACLs, withinSource: true,
			provoke: revokeWrite, want: status.ACLMissing, repair: grantWrite,
		},
	}
}

// TestEveryConsumerOfTheVerdictAgrees provokes each major fault on real brokers. The commands, the API, /readyz, the
// metrics and the unchanged alert rules in a real Prometheus must agree on the fault. They must agree that the routes are
// healthy before the fault and after its repair.
func TestEveryConsumerOfTheVerdictAgrees(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	harness.Needs(t, "prometheus")
	for _, f := range faults() {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			in := newIncident(t, &f)
			for _, d := range in.deployments {
				d.spreadPartitions(t)
			}
			in.awaitVerdict(t, "")

			began := time.Now()
			f.provoke(t, in)
			in.awaitVerdict(t, f.want)
			t.Logf("all consumers show %s after %v", f.want, time.Since(began).Round(time.Second))
			if f.during != nil {
				for _, d := range in.deployments {
					f.during(t, d)
				}
			}

			f.repair(t, in)
			in.awaitVerdict(t, f.after)
			for _, d := range in.deployments {
				d.requireOtherRouteUnaffected(t, began)
			}
		})
	}
}

func refuseSource(_ *testing.T, in *incident) { in.source.Broker(0).Proxy().Refuse() }

func freezeSource(_ *testing.T, in *incident) { in.source.Broker(0).Proxy().Blackhole() }

func refuseTarget(t *testing.T, in *incident) {
	t.Helper()
	in.target.Broker(0).Proxy().Refuse()
	produce(t, in.source, in.topic, []byte("an order that cannot be copied"))
}

func healLinks(t *testing.T, in *incident) {
	t.Helper()
	require.NoError(t, in.source.Broker(0).Proxy().Heal())
	require.NoError(t, in.target.Broker(0).Proxy().Heal())
}

func killSourceBroker(t *testing.T, in *incident) {
	t.Helper()
	require.NoError(t, in.source.Broker(1).Kill())
}

func startSourceBroker(t *testing.T, in *incident) {
	t.Helper()
	require.NoError(t, in.source.Broker(1).Start(t.Context()))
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
	for _, topic := range in.targetTopics() {
		in.target.SetTopicConfig(t, topic, "max.message.bytes", limit)
	}
}

func addMisspelledTopic(_ *testing.T, in *incident) {
	for _, d := range in.deployments {
		d.reload(bytes.Replace(d.config, []byte("["+in.topic+"]"), []byte("["+in.topic+", paymnets]"), 1))
	}
}

func removeMisspelledTopic(_ *testing.T, in *incident) {
	for _, d := range in.deployments {
		d.reload(d.config)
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

// failOver cuts off the source for good.
func failOver(t *testing.T, in *incident) {
	t.Helper()
	refuseSource(t, in)
	for _, d := range in.deployments {
		testkit.Await(t, d.checkFailoverPossible)
		d.processes[0].api.CLI("failover", "--route", d.routes[0], "--yes").OK(t)
	}
}

func retire(t *testing.T, in *incident) {
	t.Helper()
	for _, d := range in.deployments {
		d.processes[0].api.CLI("cutovers", "retire", "--route", d.routes[0], "--yes").OK(t)
	}
}
