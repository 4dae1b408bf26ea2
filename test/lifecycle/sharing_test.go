package lifecycle

// This file has the scenarios in which several source partitions write to one target partition.

import (
	"slices"
	"time"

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

// sharesTarget reports whether a target partition can have several sources. Such a topic has no way back.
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

// syncedForOtherTopic reports whether fan-in explains a change of the commits in a partition of a promoted topic. The
// topic that is still mirrored has the same commits, so group sync must change them. It must not pass an unread record.
func (w *world) syncedForOtherTopic(t *topic, old, now *partition) bool {
	sharesCopy := func(other *topic) bool {
		return other != t && other.phase == mirroring && w.nameOn(t.active, other) == w.nameOn(t.active, t)
	}
	if !slices.ContainsFunc(w.topics, sharesCopy) {
		return false
	}
	for name, from := range old.commits {
		g := t.groups[name]
		to, committed := now.commits[name]
		skipped := func(e entry) bool { return g.known && g.unread[e.record] && from <= e.offset && e.offset < to }
		if !committed || slices.ContainsFunc(now.entries, skipped) {
			return false
		}
	}
	return true
}

// repeatsForMovedTopic reports whether a group would repeat records on the cluster b, because only one topic of a fan-in
// has moved there. The shared commit must not pass an unread record of that topic, and no consumer reads a shared topic.
func (w *world) repeatsForMovedTopic(name string) bool {
	target := w.sites[1]
	mirrored := w.topics[0]
	moved := w.topics[1]
	if mirrored.active == target {
		mirrored, moved = moved, mirrored
	}
	if !w.has("fan-in") || !mirrored.replicated() || moved.active != target {
		return false
	}

	shared := moved.on[target]
	for i := range mirrored.on[target].partitions {
		_, repeated := w.resume(mirrored, name, i)
		holdsCommit := func(e entry) bool {
			samePartition := e.partition%shared.partitionCount == i%shared.partitionCount
			return samePartition && moved.groups[name].unread[e.record] && e.offset < repeated[0].offset
		}
		for _, p := range shared.partitions {
			if len(repeated) > 0 && slices.ContainsFunc(p.entries, holdsCommit) {
				return true
			}
		}
	}
	return false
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
	// The promotion of a topic is no concern of another deployment, and neither is a rebuild.
	if !slices.Equal(stored, w.secondRecords) {
		w.violate(11, "second-source-differs", t, "the second source has %v, and the shared topic has %v", w.secondRecords, stored)
	}
}

// endsWithOtherProducer selects half of the runs in which only this route should write to a shared topic.
func (w *world) endsWithOtherProducer() bool {
	mirrored := w.topics[0].replicated() && w.topics[1].replicated()
	return w.hasAny("fan-in", "modulo") && mirrored && len(w.steps)%2 == 0
}

// checkOtherProducer checks that a foreign record in the shared topic limits the readiness. It must be the last check of a
// run, because the model does not have that record.
func (w *world) checkOtherProducer() {
	t := w.topics[0]
	standby := t.active.other
	foreign := &kgo.Record{Topic: w.nameOn(standby, t), Value: []byte("foreign")}
	require.NoError(w.t, standby.client.ProduceSync(w.t.Context(), foreign).FirstErr())
	w.logf("another producer writes offset %d of the shared topic", foreign.Offset)
	time.Sleep(2 * settleTime)

	status := w.status()
	if route := status.routes[t.route]; route == nil || !slices.Contains(route.limits, "known_gaps") {
		w.violate(11, "hides-foreign-record/shared", t, "%s", status)
	}
}

// retireShared ends the migration of the topics that have no way back.
func (w *world) retireShared() {
	for _, t := range w.topics {
		if w.sharesTarget() && t.phase == promoted {
			w.settle()
			w.cutOver(retire, t.selection(true), true)
		}
	}
}

// generateWithSharedTarget returns faults and at most one cutover. Applications use the cluster b only after the cutover.
func (g *generator) generateWithSharedTarget() scenario {
	g.choose(options)
	g.choose(wireOptions)
	g.applyProcessCount()
	g.require(g.pick(sharings))
	g.exclude("same-offsets acls start-target")
	if !g.has("second-deployment") { // the keys of two sources would replace each other
		g.exclude("compacted")
	}
	g.focus = "t1"

	disturbances := []string{
		"kill", "kill", "freeze", "restart", "reload", "stop-mirror", "cut", "outage", "lag", "fail", "transact", "rewind",
		"wait", "rebuild-copy", "purge t1 active", "offline t1 active",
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

	switch g.IntN(3) {
	case 0:
		g.add("promote", "all")
	case 1:
		g.maybeLag("18s")
		g.add("outage", "t1", "active")
		g.add("failover", "all")
	}
	return g.scenario
}
