package operations

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/status"
)

// forgery is a mirror of the topic orders. The test writes to its state topic, as any client of the target could.
type forgery struct{ *deployment }

// newForgery returns a mirror that has caught up. file is the text of its configuration file.
func newForgery(d *deployment, file string) forgery {
	d.t.Helper()
	d.a.create("orders", "salaries", "payouts")
	d.a.write("orders", "salaries")
	d.b.create("evil")
	d.b.write("evil")
	f := forgery{d}
	f.restart(file)
	d.run("wait")
	return f
}

func (f forgery) restart(file string) {
	if f.process != nil {
		f.Stop()
	}
	f.start("--topics orders --exclude salaries --id w" + f.config(file))
}

// put writes the first version of a key.
func (f forgery) put(key, value string) {
	f.b.Send(&kgo.Record{
		Topic:   stateTopic,
		Key:     []byte(key + "#0123456789abcdef"),
		Value:   []byte(value),
		Headers: []kgo.RecordHeader{{Key: "causeway-v1", Value: []byte("1")}},
	})
}

// putRows writes rows of a table, whose values are JSON. Only a new leader reads them.
func (f forgery) putRows(table string, rows map[string]string) {
	documents := map[uint32]map[string]json.RawMessage{}
	for key, row := range rows {
		n := crc32.ChecksumIEEE([]byte(key)) % 32
		if documents[n] == nil {
			documents[n] = map[string]json.RawMessage{}
		}
		documents[n][key] = json.RawMessage(row)
	}
	for n, some := range documents {
		text, err := json.Marshal(map[string]any{"v": 1, "rows": some})
		require.NoError(f.t, err)
		f.put(fmt.Sprintf("offsets/default/documents/%s-%02d", table, n), string(text))
	}
}

// putPlan stores the running plan x, whose only topic is at the first of the given steps.
func (f forgery) putPlan(kind, topic, target string, steps ...string) {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, err := fmt.Fprintf(w, `{"progress":{%q:{"step":%q}},"data":{"kind":%q,"topics":{%[1]q:{"target":%[4]q,"partitions":2}}}}`,
		topic, steps[0], kind, target)
	require.NoError(f.t, err)
	require.NoError(f.t, w.Close())
	f.putRows("cutover-reports", map[string]string{"x/topics/0": strconv.Quote(base64.StdEncoding.EncodeToString(packed.Bytes()))})
	f.putRows("cutover-plans", map[string]string{"x": `{"id":"x","state":"running","details":"topics","chunks":1,"steps":[{"name":"` +
		strings.Join(steps, `"},{"name":"`) + `"}]}`})
}

const forgedAssignment = `{"version":1,"partitions":2,"origin":"manual","assigned":{"w":{"ONLINE":[0,1]}}}`

func TestForgedRoutesDoNotRun(t *testing.T) {
	const readOnly = "server: {read_only: true}"
	simulateEach(t, map[string]string{
		"default":                                "",
		"read-only":                              readOnly,
		"state of both directions on the target": "coordination: {kafka: {cluster: target}}",
	}, func(t *testing.T, d *deployment, file string) {
		f := newForgery(d, file)
		f.put("catalog", `{"v":1,"routes":[{"name":"out","source":"source","target":"target","topics":["salaries"]},
			{"name":"in","source":"target","target":"source","topics":["evil"],"mapping":{"evil":"payouts"}}]}`)
		d.awaitCondition(status.RouteNotAllowed, "--route out")
		d.awaitCondition(status.RouteNotAllowed, "--route in")
		d.refused("status")
		d.run("wait --route default")
		require.Zero(t, d.b.count("salaries")+d.a.count("payouts"))
		d.awaitLog("payouts", 1) // the log has the definition

		f.restart("runtime_routes: {allow: []}\n" + strings.TrimPrefix(file, readOnly))
		d.awaitCondition(status.RouteNotAllowed, "--route out")
		d.awaitProbe("/startupz")
		d.run("routes remove --yes out", "routes remove --yes in", "wait")
	})
}

func TestForgedAssignmentCopiesNothing(t *testing.T) {
	type row struct{ topic, file string }
	simulateEach(t, map[string]row{
		"excluded":  {"salaries", "route: {topics: {discover_interval: 1h}}"}, // the next discovery would drop the topic
		"read-only": {"payouts", "server: {read_only: true}"},
	}, func(t *testing.T, d *deployment, row row) {
		newForgery(d, row.file).put("routes/default/topics/"+row.topic, forgedAssignment)
		d.awaitCondition(status.TopicNotAllowed, "--route default")
		require.Empty(t, d.b.PartitionInfos(row.topic))
	})
}

func TestReverseRouteCopiesOnlyPromotedTopics(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		f := newForgery(d, "coordination: {kafka: {cluster: target}}")
		d.refused("routes add back --source target --target source --topics orders --start latest")
		f.put("routes/default.reverse/topics/evil", forgedAssignment)
		f.put("catalog", `{"v":1,"routes":[{"name":"default","direction":"reverse","source":"target","target":"source"}]}`)
		d.awaitCondition(status.TopicNotAllowed, "--route default")
		require.Empty(t, d.a.PartitionInfos("evil"))

		d.run("topics remove --yes evil --route default", "promote --route default --yes", "failback --route default --yes")
		d.b.write("orders")
		d.run("wait")
		require.Equal(t, 8, d.a.count("orders"))
		require.Empty(t, d.a.PartitionInfos("evil"))
	})
}

func TestForgedFailbackDoesNotWriteToTheSource(t *testing.T) {
	type row struct {
		file, topic, target string
		step                int
		want                string // in the error of the plan
	}
	simulateEach(t, map[string]row{
		"other mapping":    {"", "orders", "evil", 0, "the route maps it to"},
		"unselected topic": {"", "payouts", "payouts", 0, "route.topics.include"},
		"read-only":        {"server: {read_only: true}", "orders", "orders", 0, "server.read_only"},
		"at the last step": {"", "payouts", "payouts", 3, "route.topics.include"},
	}, func(t *testing.T, d *deployment, row row) {
		const promotion = `{"generation":1,"active":"target","phase":"promoted","target":%q,` +
			`"promotion":{"kind":"promote","plan":"x","recorded":true,"partitions":[{},{}]}}`
		f := newForgery(d, "")
		f.putPlan("failback", row.topic, row.target, []string{"prepare", "check", "offsets", "start"}[row.step:]...)
		f.putRows("topics", map[string]string{row.topic: fmt.Sprintf(promotion, row.target)})
		f.restart(row.file)

		d.awaitOutput(row.want, "cutovers describe x --route default -o json")
		require.Zero(t, d.a.count("payouts"))
		require.Equal(t, 4, d.a.count("orders"))
		require.Empty(t, d.a.PartitionInfos(stateTopic))
	})
}

func TestForgedFailoverCreatesNoACLForAnotherTopic(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		f := newForgery(d, "")
		f.putRows("source-acls", map[string]string{`2 false "evil" "User:eve" "*" 3 false`: "{}"})
		f.putPlan("failover", "orders", "evil", "release")
		f.restart("route: {sync: {acls: {enabled: true}}}")
		d.awaitOutput(`"done"`, "cutovers describe x -o json")
		d.awaitOutput(`"orders"`, "cutovers describe x -o json") // the forged plan was understood

		request := kmsg.NewPtrDescribeACLsRequest()
		request.ResourceType = kmsg.ACLResourceTypeTopic
		request.ResourcePatternType = kmsg.ACLResourcePatternTypeAny
		request.Operation = kmsg.ACLOperationAny
		request.PermissionType = kmsg.ACLPermissionTypeAny
		response, err := request.RequestWith(t.Context(), d.b.Client)
		require.NoError(t, err)
		require.Zero(t, response.ErrorCode)
		require.Empty(t, response.Resources)
	})
}

func TestMalformedPlanDoesNotEndTheProcess(t *testing.T) {
	simulate(t, func(_ *testing.T, d *deployment) {
		f := newForgery(d, "")
		f.putRows("cutover-plans", map[string]string{"x": `{"id":"x","data":{"kind":"failover"},"state":"running"}`})
		f.restart("")
		d.run("wait", "promote --yes")
	})
}
