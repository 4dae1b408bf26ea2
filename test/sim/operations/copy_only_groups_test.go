package operations

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

const syncsBilling = "sync: {groups: {include: [billing], interval: 200ms}}"

// committedOffsets returns the offsets of the group billing in a topic, by partition.
func (c *cluster) committedOffsets(topic string) map[int32]int64 {
	c.t.Helper()
	committed := map[int32]int64{}
	fetched, _ := c.Admin.FetchOffsets(c.t.Context(), "billing") // the embedded cluster rejects an unknown group
	for partition, offset := range fetched[topic] {
		committed[partition] = offset.At
	}
	return committed
}

// requireNoGroupAlarm checks that neither a condition nor an event is about the group billing.
func (d *deployment) requireNoGroupAlarm() {
	d.t.Helper()
	require.NotContains(d.t, d.run("status -o json"), `"group_`)
	require.NotContains(d.t, d.run("events -o json"), string(events.GroupSyncFailed))
}

func TestCopyOnlyTopicWithOneWriterIsMigratedWithItsGroup(t *testing.T) {
	type row struct{ settings, target string }
	simulateEach(t, map[string]row{
		"at least once": {"delivery: at-least-once, topics: {include: [eu.orders]}", "eu.orders"},
		"irreversible rename": {
			`topics: {include: [eu.orders], rules: [{match: '[a-z]+\.(.*)', rename: '$1'}]}`, "orders",
		},
		"modulo": {"topics: {include: [eu.orders], partition_mismatch: modulo}", "eu.orders"},
	}, func(t *testing.T, d *deployment, row row) {
		d.a.create("eu.orders")
		d.a.write("eu.orders", "eu.orders")
		require.NoError(t, d.a.DeleteRecords("eu.orders", 0, 2)) // the offsets of partition 0 differ by 2
		d.a.Commit("billing", "eu.orders", 0, 3)
		d.a.Commit("billing", "eu.orders", 1, 4)
		d.start(d.config("route: {" + row.settings + ", " + syncsBilling + "}"))

		d.run("wait")
		require.Contains(t, d.run("groups sync billing"), "billing: exact")
		require.Equal(t, map[int32]int64{0: 1, 1: 4}, d.b.committedOffsets(row.target))
		d.requireNoGroupAlarm()

		d.run("topics remove eu.orders --yes")
		d.a.Commit("billing", "eu.orders", 0, 4)
		require.Contains(t, d.refused("groups sync billing"), "topic eu.orders is not mirrored")
		require.Equal(t, map[int32]int64{0: 1, 1: 4}, d.b.committedOffsets(row.target))
	})
}

func TestGroupIsNotSyncedInATopicWithOtherWriters(t *testing.T) {
	type row struct {
		settings, target, reason string
		translated               int64
	}
	simulateEach(t, map[string]row{
		"shared": {"topics: {include: [eu.orders], shared: true}", "eu.orders", "it is declared shared", 1},
		"loops":  {"loops: drop, topics: {include: [eu.orders]}", "eu.orders", "its route has loops: drop", -1},
		"colliding names": {
			`topics: {include: ['.*orders'], rules: [{match: '[a-z]+\.(.*)', rename: '$1'}]}`, "orders",
			"several source partitions have one target partition", 1,
		},
	}, func(t *testing.T, d *deployment, row row) {
		d.a.create("eu.orders", "us.orders")
		d.a.write("eu.orders")
		d.a.Commit("billing", "eu.orders", 0, 1)
		d.start(d.config("route: {" + row.settings + ", " + syncsBilling + "}"))

		d.run("wait")
		require.Contains(t, d.refused("groups sync billing --force"), row.reason)
		require.Empty(t, d.b.committedOffsets(row.target))
		d.requireNoGroupAlarm()

		translation := d.try("offsets translate --group billing -o json").Stdout
		require.Contains(t, translation, `"target_offset": `+strconv.FormatInt(row.translated, 10))
		require.Contains(t, translation, `"exact": false`)
	})
}

func TestGroupIsSyncedOnlyInThePartitionsThatAreNotMerged(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.a.create("orders")
		d.a.write("orders")
		d.a.addPartition("orders")
		d.b.create("orders")
		for partition := range int32(3) {
			d.a.Commit("billing", "orders", partition, 1)
		}
		d.start(d.config("route: {topics: {include: [orders], partition_mismatch: modulo}, " + syncsBilling + "}"))

		d.run("wait")
		require.Contains(t, d.refused("groups sync billing"), "target partition orders-0 receives several source partitions")
		require.Equal(t, map[int32]int64{1: 1}, d.b.committedOffsets("orders"))
		d.requireNoGroupAlarm()

		d.awaitOutput("other writers", "offsets translate --topic orders --partition 0 --offset 1")
		var translations []route.Translation
		d.decode("offsets translate --topic orders --partition 1 --offset 1", &translations)
		require.True(t, translations[0].Exact)
	})
}

func TestUndeclaredSecondRouteDoesNotMakeAGroupSkipRecords(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		for _, source := range []*cluster{d.a, d.c} {
			source.create("orders")
			source.write("orders")
		}
		d.a.Commit("billing", "orders", 0, 2)
		d.useStateDir()
		first := d.start(d.config("route: {topics: {include: [orders]}, " + syncsBilling + "}"))
		first.run("wait", "groups sync billing")

		d.useStateDir()
		d.startWith(between(d.c, d.b) + " --shared-topics").run("wait") // the first route does not know that
		d.a.write("orders")
		d.a.Commit("billing", "orders", 0, 4)
		first.run("wait")

		require.Contains(t, first.refused("groups sync billing"), "declare the topic as shared")
		first.awaitCondition(status.GroupNotSynced)
		require.Equal(t, int64(2), d.b.committedOffsets("orders")[0], "the records of the second route start there")
	})
}
