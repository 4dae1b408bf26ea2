package groupsync

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// streamsMetadata returns the metadata that Kafka Streams commits after it has emitted the windows up to a time.
func streamsMetadata(time int64) string {
	data := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64([]byte{2}, uint64(time)), 1)
	data = append(binary.BigEndian.AppendUint32(data, 5), "store"...)
	return base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint64(data, uint64(time)))
}

func (c *fakeCluster) commitWith(group string, p route.Partition, offset route.Offset, metadata string) {
	c.commit(group, p, offset)
	c.offsets[group][p] = groups.Committed{Offset: offset, Metadata: metadata}
}

// setLog sets the log end offset of a topic with one partition on the source, and how far the route has mirrored it.
func (r *rig) setLog(topic string, end, mirrored route.Offset) {
	for c, end := range map[*fakeCluster]route.Offset{r.source: end, r.target: mirrored} {
		c.topics[topic] = groups.Topic{Logs: []wire.LogOffsets{{End: end}}}
	}
	var b offsets.MapBuilder
	b.Add(0, 0, int64(mirrored))
	r.checkpoints[route.Partition{Topic: topic}] = offsets.Checkpoint{SourceOffset: mirrored, TargetOffset: mirrored}.WithMap(&b)
	r.more[topic] = Topic{Target: topic, Partitions: 1}
}

func TestStreamsMetadataIsRecognized(t *testing.T) {
	t.Parallel()
	for _, metadata := range []string{"AQAAAAAAAAAH", "AgAAAZsAAAAA", streamsMetadata(7)} {
		require.True(t, isStreamsMetadata(metadata), metadata)
	}
	for _, metadata := range []string{"", "host-1", "bgAKAAE=", "AwAAAAAAAAAH", "AQAAAAAAAAAHAAAAAA==", "AgAAAAAAAAAHAA==", streamsMetadata(7)[:36]} {
		require.False(t, isStreamsMetadata(metadata), metadata)
	}
}

func TestMetadataIsCopiedOnlyIfThatIsSafe(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		metadata       string
		first, end     route.Offset // of the source; the route has mirrored it up to offset 200
		copied, listed bool
	}{
		"none":                        {"", 100, 200, true, false},
		"Kafka Streams":               {streamsMetadata(7), 100, 200, true, false},
		"different offsets":           {"done: 160", 100, 200, false, true},
		"identical offsets":           {"done: 160", 0, 200, true, false},
		"later records still missing": {"done: 260", 0, 300, false, true},
		"member ID":                   {"kgo-5f0c2a9e-7b1d-4c3a-9e55-0a1b2c3d4e5f", 100, 200, false, false},
		"member ID of KIP-848":        {"XwwqnnsdTDq-VQob_D1OXw==", 100, 200, false, false},
		"other state in base64":       {"ZG9uZTogMTYwLCAxNjIsIDE2NQ==", 100, 200, false, true},
		"state that has a UUID":       {"done: 160, run-5f0c2a9e-7b1d-4c3a-9e55-0a1b2c3d4e5f", 100, 200, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			r.mirrored(0, row.first, 0, int64(200-row.first))
			r.source.topics["orders"].Logs[0].End = row.end
			r.source.commitWith("billing", orders(0), 150, row.metadata)
			want := groups.Committed{Offset: 150 - row.first}
			if row.copied {
				want.Metadata = row.metadata
			}
			r.expect(want.Offset, Exact)
			require.Equal(t, row.listed, slices.Contains(r.codes(), status.OffsetMetadataDropped))
			for _, r.source.err = range []error{nil, errDown} {
				r.restart()
				g := r.billing(Request{})
				require.Equal(t, row.listed, status.Has(g.ApplicationConditions(), status.OffsetMetadataDropped))
				require.Equal(t, want, r.target.offsets["billing"][orders(0)])
			}
			require.Equal(t, 1, r.target.commits)
		})
	}
}

func TestConsumerOwnsAnOffsetWhoseMetadataItHasChanged(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.expect(50, Exact)
	r.target.commitWith("billing", orders(0), 50, "done: 60")
	r.expect(50, Exact)
	require.Equal(t, "done: 60", r.target.offsets["billing"][orders(0)].Metadata)
}

func TestStreamsApplicationWaitsOnlyForItsOwnTopics(t *testing.T) {
	t.Parallel()
	const mirrorID = 9
	r := newRig(t)
	r.source.commit("billing-v2", orders(0), 150)
	r.source.producers = map[string][]int64{
		"billing-totals-changelog": {1, mirrorID}, "invoices": {1}, "audit": {1}, "billing-v2-totals-changelog": {2}, "other": {3, mirrorID},
	}
	for topic := range r.source.producers {
		r.setLog(topic, 10, 10)
	}
	r.source.producers["__consumer_offsets"], r.source.topics["__consumer_offsets"] = []int64{2}, groups.Topic{}
	r.source.producers["orders"] = []int64{4, mirrorID}
	delete(r.more, "audit")
	r.setLog("other", 20, 10)
	r.expect(50, Exact)
	require.Equal(t, []string{"billing-totals-changelog", "invoices"}, r.billing(Request{}).Outputs)
	require.Subset(t, r.codes(), []status.Code{status.StatefulApplication, status.OutputsNotMirrored})
	require.Empty(t, r.term.groups["billing-v2"].unmirrored)

	r.source.commit("billing", orders(0), 160)
	r.source.commit("billing-v2", orders(0), 160)
	r.setLog("invoices", 20, 10)
	r.more["invoices"] = Topic{Target: "invoices", Partitions: 1, Suspended: map[int32]string{0: "halted"}}
	r.expect(50, Earlier)
	require.Equal(t, route.Offset(60), r.target.offset("billing-v2"))
	require.Equal(t, Effect{Repeats: 10, RepeatsAtMost: 10}, r.billing(Request{}).Effect)
	r.setLog("invoices", 30, 20)
	r.expect(60, Exact)
}

func TestCommitWaitsForAnOutputThatARebuildHasStopped(t *testing.T) {
	t.Parallel()
	const changelog = "billing-count-changelog"
	r := newRig(t)
	r.setLog(changelog, 10, 10)
	r.expect(50, Exact)

	delete(r.more, changelog)
	r.withCutovers(Cutovers{Resuming: map[string]bool{changelog: true}}, nil)
	r.source.commit("billing", orders(0), 160)
	r.expect(50, Earlier)
	require.NotContains(t, r.codes(), status.OutputsNotMirrored)
	r.setLog(changelog, 10, 10)
	r.expect(60, Exact)
}

func TestInternalTopicBelongsToTheStreamsApplication(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.source.commitWith("billing", orders(0), 150, streamsMetadata(1))
	r.source.commit("billing-totals", orders(0), 150)
	r.setLog("billing-totals-store-changelog", 0, 0)
	r.setLog("billing-totals-changelog", 0, 0)
	outputs := map[string]int{}
	for _, g := range r.round().Groups {
		outputs[g.Group] = len(g.Outputs)
	}
	require.Equal(t, map[string]int{"billing": 2, "billing-totals": 0}, outputs)
	require.Contains(t, r.codes(), status.OutputsUnknown)
}

func TestRenamedInternalTopicIsReported(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.setLog("billing-totals-changelog", 0, 0)
	r.target.topics["a.billing-totals-changelog"] = r.target.topics["billing-totals-changelog"]
	r.more["billing-totals-changelog"] = Topic{Target: "a.billing-totals-changelog", Partitions: 1}
	r.round()
	require.Contains(t, r.codes(), status.InternalTopicsRenamed)
}

func TestStreamsApplicationWithoutInternalTopicsWaitsForAllTopicsThatItDoesNotRead(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.source.commitWith("billing", orders(0), 150, streamsMetadata(1))
	r.setLog("invoices", 10, 5)
	r.expect(0, Earlier)
	r.setLog("invoices", 10, 10)
	r.expect(50, Exact)
}

func TestPatternsOfOutputsThatMatchNothingAreReported(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.setLog("invoices", 0, 0)
	for want, outputs := range map[status.Code]map[string][]string{
		status.OutputsUnknown:        {"billing": {"invoices", "reciepts"}},
		status.GroupPatternUnmatched: {"billing": {"invoices"}, "biling": {"invoices"}},
	} {
		r.outputs = outputs
		r.restart()
		r.round()
		require.ElementsMatch(t, []status.Code{want, status.StatefulApplication}, r.codes())
	}
}

// The application reads orders, and writes one result for each record to each of its outputs before it commits.
func TestSyncedOffsetIsNeverAheadOfItsResults(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	held := 0
	for seed := range uint64(300) {
		random, r := rand.New(rand.NewPCG(seed, 1)), rigBetween(t, newFakeCluster("a", 1), newFakeCluster("b", 1))
		outputs, streams := []string{"billing-totals-changelog", "invoices"}, seed%2 == 0
		r.source.producers = map[string][]int64{outputs[0]: {1}, outputs[1]: {1}}
		if !streams {
			outputs, r.outputs = []string{"totals", "invoices"}, map[string][]string{"bill.*": {"totals", "inv.*"}}
		}
		r.restart()
		var read, written, input route.Offset
		mirrored, steps := [2]route.Offset{}, []string{fmt.Sprint("seed ", seed)}
		between := func(low, high route.Offset) route.Offset { return low + route.Offset(random.IntN(int(high-low)+1)) }
		commit := func(offset route.Offset) {
			read, written = offset, max(written, offset)
			r.source.commit("billing", orders(0), read)
			if streams {
				r.source.commitWith("billing", orders(0), read, streamsMetadata(int64(read)))
			}
		}
		sync := func(req Request) {
			r.mirrored(0, 0, 0, int64(input))
			for i, topic := range outputs {
				r.setLog(topic, written, mirrored[i])
			}
			_, err := r.SyncNow(t.Context(), req)
			require.NoError(t, err)
			synced, safe := r.target.offsets["billing"][orders(0)], min(mirrored[0], mirrored[1])
			require.LessOrEqual(t, synced.Offset, safe, strings.Join(steps, "\n"))
			data, _ := base64.StdEncoding.DecodeString(synced.Metadata)
			if synced.Metadata != "" {
				require.LessOrEqual(t, route.Offset(binary.BigEndian.Uint64(data[1:])), safe, "the emitted windows, after\n%s", strings.Join(steps, "\n"))
			}
			if synced.Offset < min(read, input) {
				held++
			}
		}
		actions := map[string]func(){
			"process":            func() { commit(between(read, read+20)) },
			"rewind":             func() { commit(between(read/2, read)) },
			"mirror the input":   func() { input = between(input, max(input, written)) },
			"mirror an output":   func() { i := random.IntN(2); mirrored[i] = between(mirrored[i], written) },
			"mirror the outputs": func() { mirrored = [2]route.Offset{written, written} },
			"sync":               func() { sync(Request{}) },
			"sync without":       func() { sync(Request{WithoutSource: true}) },
			"force":              func() { sync(Request{Force: "billing"}) },
			"fail to commit":     func() { r.target.commitErr = errDown; sync(Request{}); r.target.commitErr = nil },
			"fail to describe": func() {
				r.source.producerErrs = map[string]error{outputs[random.IntN(2)]: errDown}
				sync(Request{})
				r.source.producerErrs = nil
			},
			"restart": func() { r.restart() },
		}
		names := append(slices.Sorted(maps.Keys(actions)), "process", "process", "sync", "sync", "sync")
		commit(1)
		for range 40 {
			name := names[random.IntN(len(names))]
			steps = append(steps, fmt.Sprintf("%s (read %d, written %d, mirrored %d %v, synced %d)", name, read, written, input, mirrored, r.target.offset("billing")))
			actions[name]()
		}
		// The outputs always lag, but the offset must still advance.
		for range 3 {
			before := written
			commit(written + 10)
			input, mirrored = written, [2]route.Offset{before, before}
			sync(Request{})
		}
		require.Equal(t, read-10, r.target.offset("billing"), strings.Join(steps, "\n"))
		mirrored = [2]route.Offset{written, written}
		sync(Request{})
		require.Equal(t, r.source.offsets["billing"], r.target.offsets["billing"], strings.Join(steps, "\n"))
	}
	require.Greater(t, held, 300, "the generator rarely holds back a commit")
}

// twoSites returns the routes from a to b and back. Each copies the topic orders to a topic with a prefix, and has
// mirrored the offsets 100 to 199 to the offsets 0 to 99.
func twoSites(t *testing.T) (there, back *rig) {
	t.Helper()
	a, b := newFakeCluster("a", 1), newFakeCluster("b", 1)
	there, back = rigBetween(t, a, b), rigBetween(t, b, a)
	for _, r := range []*rig{there, back} {
		r.mirrored(0, 100, 0, 100)
		r.topic.Target = r.source.id + ".orders"
		r.target.topics[r.topic.Target] = groups.Topic{ID: r.target.topics["orders"].ID, Logs: []wire.LogOffsets{{End: 100}}}
		hops, _ := lineage.Format([]lineage.Hop{{Route: "back", Cluster: r.source.id, Topic: "orders"}}, lineage.MaxBytes)
		r.target.offsets[lineage.Group("back")] = groups.Offsets{{Topic: r.topic.Target}: {Metadata: hops}}
	}
	return there, back
}

func TestGroupMovesBetweenTwoSitesInBothDirections(t *testing.T) {
	t.Parallel()
	from, to := twoSites(t)
	for read := route.Offset(10); read < 100; read += 20 {
		from.source.commit("billing", orders(0), 100+read)
		from.source.commit("billing", route.Partition{Topic: to.topic.Target}, read)
		to.round() // publishes the offset map
		for range 2 {
			g := from.billing(Request{})
			part, _ := g.In(func(topic string) bool { return topic == "orders" })
			require.Equal(t, [2]any{Exact, 2}, [2]any{part.State, part.ExactCount})
			to.round()
			require.Empty(t, to.codes())
		}
		want := groups.Offsets{orders(0): {Offset: 100 + read}, {Topic: from.topic.Target}: {Offset: read}}
		require.Equal(t, want, from.target.offsets["billing"])
		require.Equal(t, 100+read, from.source.offset("billing"))
		from, to = to, from
	}
}

func TestOffsetInACopyStaysTranslatedWithoutTheSource(t *testing.T) {
	t.Parallel()
	r, back := twoSites(t)
	r.source.commit("billing", route.Partition{Topic: "b.orders"}, 70)
	r.expect(route.NoOffset, CopyOfTarget)
	back.round()
	r.expect(170, Exact)
	r.source.err = errDown
	for range 2 {
		g := r.billing(Request{})
		part, reads := g.In(func(string) bool { return false })
		require.True(t, reads)
		require.Zero(t, part.Skips)
		require.EqualValues(t, Unknown, part.Repeats)
		r.restart()
	}
}

func TestCopyWithoutACommitGetsAnOffsetInTheOriginal(t *testing.T) {
	t.Parallel()
	r, back := twoSites(t)
	r.source.commit("billing", orders(0), 150)
	r.source.listed["billing"] = groups.Listed{ProtocolType: "consumer", State: "Stable"}
	r.source.assigned = map[string][]string{"billing": {"orders", "b.orders"}}
	r.expect(route.NoOffset, CopyOfTarget)
	back.round()
	r.expect(100, Exact)
}

func TestTwoWayMirrorTranslatesBackAfterAnUndo(t *testing.T) {
	t.Parallel()
	r, back := twoSites(t)
	copied := route.Partition{Topic: "b.orders"}
	records := r.source.offsets[lineage.Group("back")]
	undone := []lineage.Promotion{{Cluster: "b", Topic: "orders", Ended: true}}
	records[copied] = groups.Committed{Metadata: lineage.WithPromoted(records[copied].Metadata, undone)}
	r.source.commit("billing", copied, 70)
	back.round()
	r.expect(170, Exact)
}

func TestOffsetInAStandbyIsNotTranslatedBack(t *testing.T) {
	t.Parallel()
	r, back := twoSites(t)
	back.deps.Route.Direction = route.Reverse
	r.source.commit("billing", route.Partition{Topic: "b.orders"}, 70)
	back.round()
	r.expect(route.NoOffset, CopyOfTarget)
}

func TestCommitIsHeldBackIfItsUnreadRecordsWerePurged(t *testing.T) {
	t.Parallel()
	const changelog = "billing-count-changelog"
	r, p := newRig(t), route.Partition{Topic: repartitionTopic}
	r.setLog(changelog, 0, 0)
	r.setLog(p.Topic, 0, 0)
	r.source.commit("billing", p, 0)
	r.expect(50, Exact)
	r.setLog(changelog, 5, 0)
	r.setLog(p.Topic, 10, 0)
	r.source.commit("billing", orders(0), 160)
	r.source.commit("billing", p, 5)
	r.expect(50, Earlier)

	// The application reads and purges the other five records. Their results are at the end of the changelog.
	r.source.commit("billing", p, 10)
	r.source.topics[p.Topic].Logs[0].Start = 10
	var skipped offsets.MapBuilder
	skipped.MoveTo(10, 0)
	r.checkpoints[p] = offsets.Checkpoint{SourceOffset: 10}.WithMap(&skipped)
	r.setLog(changelog, 10, 5)
	r.round()
	require.Equal(t, route.Offset(50), r.target.offset("billing"))
	r.setLog(changelog, 10, 10)
	r.expect(60, Exact)
}
