package lifecycle

// This file has the scenarios in which several source partitions write to one target partition.

import (
	"slices"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// sharings lists the ways to share a target partition, as their options.
var sharings = []string{
	"fan-in", // a rule gives t1 and t2 the same name
	"fan-in",
	"fan-in modulo two-partitions fewer-partitions",
	"modulo two-partitions fewer-partitions",
	"modulo two-partitions fewer-partitions no-create",
	"modulo", // the partitions are shared once the source has grown
	"modulo more-partitions",
	"second-deployment", // its source is the secondSource
	"second-deployment",
}

// secondSource is the topic on the cluster a that the second deployment copies into the copy of t1.
const secondSource = "other"

// sharesTarget reports whether a target partition can have several sources. The route then declares all its
// topics shared, so they are copy-only.
func (s scenario) sharesTarget() bool { return s.hasAny("fan-in", "modulo", "second-deployment") }

// separate gives a shared topic on the cluster b one partition for each source partition, with only the records of that
// source partition. The rest of the oracle therefore need not know which partitions are shared.
func (w *world) separate(t *topic, r *replica) {
	if !w.hasAny("fan-in", "modulo") || !r.exists() {
		return
	}

	shared := r.partitions
	count := len(shared)
	if w.has("modulo") {
		count = max(count, len(t.on[w.sites[0]].partitions))
	}

	r.partitions = nil
	for i := range count {
		own := *shared[i%len(shared)]
		own.entries = slices.DeleteFunc(slices.Clone(own.entries), func(e entry) bool {
			misplaced := e.partition%len(shared) != i%len(shared) // checkLog reports it
			return e.topic != t.name || e.partition != i && !misplaced
		})
		r.partitions = append(r.partitions, &own)
	}
}

// produceSecond writes records to the source of the second deployment. Their keys differ from those of t1.
func (w *world) produceSecond(count int) {
	source := w.sites[0]
	if !w.has("second-deployment") || source.down {
		return
	}
	for range count {
		id := w.unique(secondSource)
		encoded := &kgo.Record{Topic: secondSource, Key: []byte(id), Value: []byte(id)}
		require.NoError(w.t, source.client.ProduceSync(w.t.Context(), encoded).FirstErr())
		w.secondRecords = append(w.secondRecords, id)
	}
}

// checkSecondSource checks that the shared topic has each record of the second deployment once, in order.
func (w *world) checkSecondSource() {
	t := w.topics[0]
	stored := t.on[w.sites[1]].partition(0).secondRecords
	if !slices.Equal(stored, w.secondRecords) {
		w.violate(11, "second-source-differs", t, "the second source has %v, and the shared topic has %v", w.secondRecords, stored)
	}
}

// checkCopyOnly checks that a route with only copy-only topics has no readiness, and syncs no group in a shared topic.
func (w *world) checkCopyOnly(status status) {
	t := w.topics[0]
	if route := status.routes[t.route]; route == nil || route.failover != notAssessed {
		w.violate(4, "copy-only-is-assessed", t, "%s", status)
	}

	// No consumer reads the cluster b in these scenarios, so any commit there is from group sync.
	for _, shared := range w.topics {
		for i, p := range shared.on[w.sites[1]].partitions {
			if len(p.commits) > 0 {
				w.violate(3, "commit-in-shared-topic", shared, "partition %d has the commits %v", i, p.commits)
			}
		}
	}
}

// generateWithSharedTarget returns faults without a cutover, because copy-only topics have none.
func (g *generator) generateWithSharedTarget() scenario {
	g.choose(options)
	g.choose(wireOptions)
	g.applyProcessCount()
	g.require(g.pick(sharings))
	g.exclude("same-offsets acls start-target")
	g.exclude("compacted") // the keys of two sources would replace each other
	g.focus = "t1"

	disturbances := []string{
		"kill", "kill", "freeze", "restart", "reload", "stop-mirror", "cut", "outage", "lag", "fail", "transact", "rewind",
		"wait", "purge t1 active", "offline t1 active",
	}
	if g.has("modulo") {
		disturbances = append(disturbances, slices.Repeat([]string{"grow t1 active"}, 5)...)
	}
	for range 2 + g.IntN(2) {
		for _, topic := range []string{"t1", "t2"} {
			g.add("produce", topic)
			g.maybe(50, "consume", topic)
			if g.has("second-deployment") {
				g.add("produce-second")
			}
			g.addStep(g.pick(disturbances))
		}
		g.add("heal")
		g.maybe(40, "settle")
	}
	return g.scenario
}
