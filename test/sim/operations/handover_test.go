package operations

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// readsOf returns the ACLs with which a user reads a topic in the group of the user's name.
func readsOf(user, topic string) *kadm.ACLBuilder {
	acls := kadm.NewACLs().Allow("User:" + user).AllowHosts("*").Topics(topic).Groups(user)
	return acls.Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral)
}

func (c *cluster) awaitACLs(acls *kadm.ACLBuilder, want int) {
	c.t.Helper()
	testkit.AwaitTrue(c.t, func() bool {
		results, err := c.Admin.DescribeACLs(c.t.Context(), acls)
		require.NoError(c.t, err)
		found := 0
		for _, result := range results {
			found += len(result.Described)
		}
		return found == want
	})
}

func TestReloadHandsATopicOverWithItsACLs(t *testing.T) {
	type row struct{ command, exclude string }
	simulateEach(t, map[string]row{
		"with an exclusion":       {command: "status", exclude: "orders"},
		"after `topics remove`":   {command: "topics remove --yes orders"},
		"with a paused partition": {command: "partitions pause --topic orders --partition 1", exclude: "orders"},
	}, func(t *testing.T, d *deployment, r row) {
		const settings = "source: a, target: b, sync: {acls: {enabled: true}}"
		d.a.create("orders", "audit")
		for _, acls := range []*kadm.ACLBuilder{readsOf("billing", "orders"), readsOf("auditor", "audit")} {
			_, err := d.a.Admin.CreateACLs(t.Context(), acls)
			require.NoError(t, err)
		}
		flag := d.routes("{name: all, " + settings + ", topics: {include: ['.*']}}")
		d.startWith(flag)
		d.run("wait")
		d.b.awaitACLs(readsOf("billing", "orders"), 2)

		d.awaitExit(exitOK, r.command)
		next := d.routes("{name: all, " + settings + ", topics: {include: ['.*'], exclude: [" + r.exclude + "]}}, " +
			"{name: wave, " + settings + ", topics: {include: [orders]}}")
		pathOf := func(flag string) string { return strings.TrimPrefix(flag, " --config ") }
		require.NoError(t, os.Rename(pathOf(next), pathOf(flag)))
		d.Hangup()
		d.awaitOutput("mirroring", "topics describe orders --route wave")
		paused := strings.Contains(d.run("topics describe orders --route wave"), "paused")
		require.Equal(t, strings.Contains(r.command, "pause"), paused)

		d.run("partitions resume --topic orders --partition 1 --route wave")
		d.a.write("orders")
		d.b.awaitCount("orders", 4)
		_, err := d.a.Admin.DeleteACLs(t.Context(), readsOf("billing", "orders"))
		require.NoError(t, err)
		d.b.awaitACLs(readsOf("billing", "orders"), 0)
		d.b.awaitACLs(readsOf("auditor", "audit"), 2)
		require.NotContains(t, d.Log(), string(events.PartitionHalted))
	})
}

func TestCutoverIsRefusedIfItsDirectionWouldNotStart(t *testing.T) {
	// leaveLineage stores the lineage record of a route from one cluster that has reached another one through c.
	leaveLineage := func(d *deployment, from, to *cluster) {
		first := lineage.Hop{Route: "first", Cluster: from.address, Topic: "orders"}
		second := lineage.Hop{Route: "second", Cluster: d.c.address, Topic: "orders", Upstream: []lineage.Hop{first}}
		second.Renewed = 1 << 50
		text, _ := lineage.Format([]lineage.Hop{second}, lineage.MaxBytes)
		var commit kadm.Offsets
		commit.Add(kadm.Offset{Topic: "orders", LeaderEpoch: -1, Metadata: text})
		require.NoError(d.t, to.Admin.CommitAllOffsets(d.t.Context(), lineage.Group("second"), commit))
	}
	// denyWrites lets a cluster report that the mirror may only read and describe the topic.
	denyWrites := func(c *cluster) {
		c.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
			c.KeepControl()
			request := req.(*kmsg.MetadataRequest)
			if !request.IncludeTopicAuthorizedOperations {
				return nil, nil, false
			}
			resp := request.ResponseKind().(*kmsg.MetadataResponse)
			host, _, _ := strings.Cut(c.address, ":")
			resp.Brokers = []kmsg.MetadataResponseBroker{{Host: host, Port: 9092}}
			resp.ClusterID = &c.address
			resp.Topics = []kmsg.MetadataResponseTopic{{
				Topic:                new("orders"),
				Partitions:           []kmsg.MetadataResponseTopicPartition{{}},
				AuthorizedOperations: 1<<kmsg.ACLOperationRead | 1<<kmsg.ACLOperationDescribe,
			}}
			return resp, nil, true
		})
	}
	const reverse, failback, undo = "promote --reverse --to b", "failback", "cutovers undo"
	type row struct {
		command string
		prepare func(*deployment)
		code    status.Code
		cause   string
	}
	simulateEach(t, map[string]row{
		"promote into a loop":    {reverse, func(d *deployment) { leaveLineage(d, d.a, d.b) }, status.FailbackImpossible, "first"},
		"promote without Write":  {reverse, func(d *deployment) { denyWrites(d.a) }, status.FailbackImpossible, "Write"},
		"failback without Write": {failback, func(d *deployment) { denyWrites(d.a) }, status.FailbackImpossible, "Write"},
		"undo into a loop":       {undo, func(d *deployment) { leaveLineage(d, d.b, d.a) }, status.ReplicationLoop, "first"},
		"undo without Write":     {undo, func(d *deployment) { denyWrites(d.b) }, status.ACLMissing, "Write"},
	}, func(t *testing.T, d *deployment, r row) {
		d.a.create("orders")
		d.a.write("orders")
		d.startRoutes(routeOf("ab", "orders"))
		d.run("wait")
		if r.command != reverse {
			d.run("promote --to b --yes")
		}
		d.run(r.command + " --dry-run")

		r.prepare(d)
		for _, flag := range []string{" --dry-run", " --yes"} {
			result := d.try(r.command + flag)
			require.NotEqual(t, exitOK, result.Code)
			require.Contains(t, result.Stdout+result.Stderr, string(r.code))
			require.Contains(t, result.Stdout+result.Stderr, r.cause)
		}
		require.Nil(t, d.a.TopicInfo(stateTopic), "nothing was changed")
	})
}

func TestKnownGapIsListedOnlyByTheRouteThatHasItsTopic(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.a.create("orders", "audit")
		d.startRoutes("{name: all, source: a, target: b, topics: {include: ['.*']}}")
		d.run("wait")
		d.b.write("orders")
		d.a.write("orders")
		d.awaitCondition(status.KnownGaps, "--route all")

		d.run("topics remove --yes orders", "routes add wave --source a --target b --topics orders")
		d.awaitCondition(status.KnownGaps, "--route wave")
		require.NotContains(t, d.run("status --route all"), string(status.KnownGaps))
		require.NotContains(t, d.run("gaps list --route all"), "orders")
	})
}

func TestRunTimeRoutesOutlastARenameOfTheirClusters(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.a.create("orders", "audit", "clicks")
		d.a.write("orders", "audit", "clicks")
		d.startRoutes(routeOf("ab", "orders"))
		d.run("routes add wave --source a --target b --topics audit --like ab",
			"routes add plain --source a --target b --topics clicks", "wait",
			"promote --reverse --to b --route wave --yes", "promote --to b --route plain --yes")
		d.Stop()

		d.startWith(d.config(fmt.Sprintf("clusters: {x: {bootstrap: [%q]}, y: {bootstrap: [%q]}}\n"+
			"routes: [{name: xy, source: x, target: y, topics: {include: [orders]}}]", d.a.address, d.b.address)))
		d.b.write("audit")
		d.a.awaitCount("audit", 8)
		require.Contains(t, d.refused("status --route plain"), "causeway routes remove plain")
		d.run("routes remove --yes plain", "routes add plain --source x --target y --topics clicks")
		d.run("cutovers undo --route plain --yes", "promote --reverse --to x --route wave --yes")
		d.a.write("orders", "audit", "clicks")
		d.run("wait")
		d.requireEqual("orders,audit,clicks")
		d.awaitExit(exitOK, "status")
	})
}

// The processes get the new name one after another, so the topic runs under both names for a while.
func TestRollingRestartRenamesARouteThatMirrorsBack(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		file := func(name string) string {
			return "{name: " + name + ", source: a, target: b, topics: {include: ['.*']}}"
		}
		d.a.create("orders", "audit", "logs")
		processes := []*process{d.startRoutes(file("old")), d.startRoutes(file("old"))}
		d.a.write("orders", "audit")
		d.run("wait", "topics remove --yes logs")
		d.awaitExit(exitOK, "promote --reverse --to b --topics orders --yes")

		for _, name := range []string{"new", "old"} {
			for i := range processes {
				processes[i].Stop()
				processes[i] = d.startRoutes(file(name))
				d.a.write("audit", "logs")
				d.b.write("orders")
			}
			d.awaitExit(exitOK, "wait --route "+name)
			d.awaitExit(exitOK, "status")
			d.a.awaitCount("orders", d.b.count("orders"))
			d.requireEqual("orders,audit")
			require.Zero(t, d.b.count("logs"), "a removed topic is mirrored again")
		}
		d.run("promote --reverse --to a --yes")
	})
}
