package upgrade_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/registrytest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Each topic of the route default is named after its state in the archive. Its copy has the suffix ".copy".
const (
	live     = "live"
	paused   = "paused"
	lossy    = "lossy"    // the source has deleted records before they were copied
	promoted = "promoted" // without a reverse direction
	reversed = "reversed" // promoted, and mirrored back
	returned = "returned" // after a round trip
	retired  = "retired"  // after it was mirrored back
)

// The route whole was added at run time, and all its topics have moved. It does not rename them.
const (
	moved   = "whole.moved"
	created = "whole.created" // on the target, after the move
)

// The steps in which records are written.
const (
	first    = "first"
	deleted  = "deleted"
	standby  = "standby" // on b
	back     = "back"    // on a, after a round trip
	stopped  = "stopped" // between the two releases
	upgraded = "upgraded"
)

func (d *deployment) copyOf(topic string) string { return d.name(topic) + ".copy" }

// recordHistory gives a deployment one topic in each state. An archive never changes, so resumeHistory must still accept the
// old ones if this function does more.
func recordHistory(t *testing.T, d *deployment) {
	t.Helper()
	topics := []string{live, paused, lossy, promoted, reversed, returned, retired}
	for _, topic := range append(topics, moved) {
		d.a.CreateTopic(t, d.name(topic), partitions, map[string]string{"retention.ms": "-1", "max.message.bytes": "2000000"})
		write(d.onA, d.name(topic), first)
	}
	for _, topic := range []string{live, promoted, returned} { // a plan stores its groups separately
		d.onA.Commit(d.name("group"), d.name(topic), 0, 4)
	}
	d.registerSchema("a", d.name(live), "Value", "first")
	for _, user := range []string{"stays", "leaves"} {
		results, err := d.onA.Admin.CreateACLs(t.Context(), readACL(user, d.name(live)))
		require.NoError(t, err)
		require.NoError(t, results[0].Err)
	}

	d.start()
	for _, topic := range topics {
		awaitSteps(t, d.onB, d.copyOf(topic), first)
	}
	d.onB.AwaitCommitted(d.name("group"), d.copyOf(live), 0, 4)
	d.awaitReaders("User:leaves", "User:stays")
	d.awaitSchemas(1)

	d.recordGap()
	d.recordCutovers()
	d.recordWholeRoute()
	d.run("topics", "pause", d.name(paused), "--route", "default")
	if d.backend == "backup" {
		d.await("backup", "--file", d.file("backup.json"))
	}
	d.stop()
	d.saveRegistries()
}

func (d *deployment) recordGap() {
	d.stop()
	write(d.onA, d.name(lossy), deleted)
	var before kadm.Offsets
	for partition := range int32(partitions) {
		before.Add(kadm.Offset{Topic: d.name(lossy), Partition: partition, At: 2 * recordsOfStep})
	}
	results, err := d.onA.Admin.DeleteRecords(d.t.Context(), before)
	require.NoError(d.t, err)
	require.NoError(d.t, results.Error())
	d.start()
	d.awaitGaps()
}

func (d *deployment) recordCutovers() {
	d.promote("default", "b", d.name(promoted))
	d.promote("default", "b", d.name(reversed)+","+d.name(returned)+","+d.name(retired), "--reverse")
	for _, topic := range []string{promoted, reversed, returned, retired} {
		write(d.onB, d.copyOf(topic), standby)
	}
	for _, topic := range []string{reversed, returned, retired} {
		awaitSteps(d.t, d.onA, d.name(topic), first, standby)
	}

	d.promote("default", "a", d.copyOf(returned), "--reverse")
	write(d.onA, d.name(returned), back)
	awaitSteps(d.t, d.onB, d.copyOf(returned), first, standby, back)
	d.run("cutovers", "retire", "--route", "default", "--topics", d.name(retired), "--yes")
}

func (d *deployment) recordWholeRoute() {
	definition := fmt.Sprintf(`{"name":"whole","source":%q,"target":%q,"topics":[%q],"rename":"{topic}"}`,
		d.name("a"), d.name("b"), d.name(`whole\..*`))
	d.api.Await(http.MethodPost, "/api/v1/routes", definition)
	awaitSteps(d.t, d.onB, d.name(moved), first)
	d.await("promote", "--route", "whole", "--to", d.name("b"), "--reverse", "--yes")

	d.b.CreateTopic(d.t, d.name(created), partitions, map[string]string{"retention.ms": "-1"})
	write(d.onB, d.name(created), standby)
	awaitSteps(d.t, d.onA, d.name(created), standby)
}

func (d *deployment) promote(route, to, topics string, flags ...string) {
	d.t.Helper()
	d.await(append([]string{"promote", "--route", route, "--to", d.name(to), "--topics", topics, "--yes"}, flags...)...)
}

// resumeHistory continues the deployment of recordHistory. Applications have kept working while no process was running.
func resumeHistory(t *testing.T, d *deployment) {
	t.Helper()
	for _, topic := range []string{live, paused, lossy, returned} {
		write(d.onA, d.name(topic), stopped)
	}
	for _, topic := range []string{d.copyOf(promoted), d.copyOf(reversed), d.copyOf(retired), d.name(moved), d.name(created)} {
		write(d.onB, topic, stopped)
	}
	d.onA.Commit(d.name("group"), d.name(live), 0, 14)
	d.a.SetTopicConfig(t, d.name(live), "max.message.bytes", "3000000")
	d.registerSchema("a", d.name(live), "Second")
	_, err := d.onA.Admin.DeleteACLs(t.Context(), readACL("leaves", d.name(live)))
	require.NoError(t, err)

	if d.backend == "backup" {
		d.start("--await-restore")
		d.await("workers", "list")
		d.run("restore", d.file("backup.json"))
	} else {
		d.start()
	}
	d.requireMirroring()
	d.requireSyncs()
	d.requireCutovers()

	// Neither cluster has got a record twice, or one of a topic that is not mirrored to it.
	d.run("topics", "resume", d.name(paused), "--route", "default")
	awaitSteps(t, d.onB, d.copyOf(paused), first, stopped)
	awaitSteps(t, d.onA, d.name(retired), first, standby)
	awaitSteps(t, d.onB, d.copyOf(retired), first, standby, stopped)
	awaitSteps(t, d.onA, d.name(live), first, stopped)
	d.stop()
}

// requireMirroring checks that each direction continues with its own topics.
func (d *deployment) requireMirroring() {
	awaitSteps(d.t, d.onB, d.copyOf(live), first, stopped)
	awaitSteps(d.t, d.onB, d.copyOf(lossy), first, stopped)
	awaitSteps(d.t, d.onB, d.copyOf(returned), first, standby, back, stopped)
	awaitSteps(d.t, d.onA, d.name(reversed), first, standby, stopped)
	awaitSteps(d.t, d.onA, d.name(moved), first, stopped)
	awaitSteps(d.t, d.onA, d.name(created), standby, stopped)

	awaitSteps(d.t, d.onB, d.copyOf(paused), first)
	awaitSteps(d.t, d.onA, d.name(promoted), first)
	d.awaitGaps()
}

// requireSyncs checks that the route still knows what it has created on the target.
func (d *deployment) requireSyncs() {
	d.onB.AwaitCommitted(d.name("group"), d.copyOf(live), 0, 14)
	d.awaitReaders("User:stays")
	testkit.AwaitTrue(d.t, func() bool {
		return d.b.TopicConfig(d.t, d.copyOf(live), "max.message.bytes") == d.a.TopicConfig(d.t, d.name(live), "max.message.bytes")
	}, "the config is not synced")

	d.awaitSchemas(2)
	testkit.AwaitTrue(d.t, func() bool { return d.registries["b"].Mode("") != "IMPORT" }, "the standby registry is not writable")
	onB := d.registerSchema("b", d.copyOf(promoted), "OnB")
	onA := d.registerSchema("a", d.name(live), "Third")
	require.Greater(d.t, max(onA, onB)-min(onA, onB), 100_000, "the registries must assign IDs from different ranges")
}

// requireCutovers moves the topics that have a history once more.
func (d *deployment) requireCutovers() {
	var listed []struct{ ID string }
	require.NoError(d.t, json.Unmarshal([]byte(d.run("cutovers", "list", "--route", "default", "-o", "json")), &listed))
	require.GreaterOrEqual(d.t, len(listed), 4)
	for _, plan := range listed {
		require.Contains(d.t, d.run("cutovers", "describe", plan.ID, "--route", "default", "--details"), d.backend+"-")
	}

	testkit.AwaitTrue(d.t, func() bool {
		return strings.Contains(d.try("cutovers", "retire", "--route", "whole", "--dry-run", "--details").Stdout, d.name(created))
	}, "the forward direction does not know the topic that was created on the target")

	d.run("failback", "--route", "default", "--topics", d.name(promoted), "--yes")
	awaitSteps(d.t, d.onA, d.name(promoted), first, standby, stopped)
	d.promote("default", "a", d.copyOf(promoted)+","+d.copyOf(reversed), "--reverse")
	d.promote("default", "b", d.name(returned), "--reverse")
	d.await("promote", "--route", "whole", "--to", d.name("a"), "--reverse", "--yes")

	check := func(active *kafkatest.Site, written, topic, copied string, steps ...string) {
		write(active, written, upgraded)
		awaitSteps(d.t, d.onA, topic, append(steps, upgraded)...)
		awaitSteps(d.t, d.onB, copied, append(steps, upgraded)...)
	}
	check(d.onA, d.name(promoted), d.name(promoted), d.copyOf(promoted), first, standby, stopped)
	check(d.onA, d.name(reversed), d.name(reversed), d.copyOf(reversed), first, standby, stopped)
	check(d.onB, d.copyOf(returned), d.name(returned), d.copyOf(returned), first, standby, back, stopped)
	check(d.onA, d.name(moved), d.name(moved), d.name(moved), first, stopped)
	check(d.onA, d.name(created), d.name(created), d.name(created), standby, stopped)
}

// awaitGaps waits until the route lists the deleted records of each partition.
func (d *deployment) awaitGaps() {
	d.t.Helper()
	type gap struct {
		Topic    string
		From, To int
	}
	want := slices.Repeat([]gap{{Topic: d.name(lossy), From: recordsOfStep, To: 2 * recordsOfStep}}, partitions)
	testkit.Await(d.t, func() error {
		var listed struct{ Items []gap }
		response := d.api.Get("/api/v1/gaps?route=default&direction=forward")
		if response.Decode(&listed) != nil || !slices.Equal(listed.Items, want) {
			return fmt.Errorf("the gaps are %s", response.Body)
		}
		return nil
	})
}

func readACL(user, topic string) *kadm.ACLBuilder {
	return kadm.NewACLs().Allow("User:" + user).AllowHosts("*").Topics(topic).
		ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead)
}

// awaitReaders waits until exactly these principals may read the copy of the topic live.
func (d *deployment) awaitReaders(want ...string) {
	d.t.Helper()
	filter := kadm.NewACLs().Allow().AllowHosts().Topics(d.copyOf(live)).
		ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead)
	testkit.Await(d.t, func() error {
		results, err := d.onB.Admin.DescribeACLs(d.t.Context(), filter)
		if err != nil {
			return err
		}
		var readers []string
		for _, acl := range results[0].Described {
			readers = append(readers, acl.Principal)
		}
		slices.Sort(readers)
		if !slices.Equal(readers, want) {
			return fmt.Errorf("the readers of the copy are %v", readers)
		}
		return nil
	})
}

// registerSchema registers a schema for the values of a topic, as a producer would, and returns its ID.
func (d *deployment) registerSchema(cluster, topic, record string, fields ...string) int {
	d.t.Helper()
	id, err := d.registries[cluster].Register(topic+"-value", registrytest.Avro(record, fields...))
	require.NoError(d.t, err)
	return id
}

// awaitSchemas waits until the standby registry has a number of versions for the topic live.
func (d *deployment) awaitSchemas(count int) {
	d.t.Helper()
	testkit.AwaitTrue(d.t, func() bool {
		other := func(v registrytest.Version) bool { return !strings.HasPrefix(v.Subject, d.name(live)) }
		return len(slices.DeleteFunc(d.registries["b"].Versions(), other)) == count
	}, "the schemas are not copied")
}
