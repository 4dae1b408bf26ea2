package groupsync

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// site is a cluster with one partition. Its log holds record IDs, and 0 for a transaction marker.
type site struct {
	*fakeCluster

	log []int
}

func newSite(id string) *site {
	s := &site{fakeCluster: newFakeCluster(id, 1)}
	s.bounds().End = 0
	return s
}

func (s *site) bounds() *wire.LogOffsets { return &s.topics["orders"].Logs[0] }

func (s *site) append(id int) { s.log, s.bounds().End = append(s.log, id), s.bounds().End+1 }

// model is a route whose direction changes, with one group. Its oracle knows only the logs and what the group has read.
type model struct {
	*rig

	random   *rand.Rand
	from, to *site
	gaps     []offsets.Gap
	// stayed is true if the group has not run on the source since the direction has changed.
	stayed  bool
	records int
	settled map[int]bool // the records that the group has read, or whose loss the operator has accepted
	steps   []string
	seen    map[string]int // how often each kind of result has occurred
}

func (m *model) checkpoint() offsets.Checkpoint { return m.checkpoints[orders(0)] }

func (m *model) between(low, high route.Offset) route.Offset {
	return low + route.Offset(m.random.IntN(int(max(0, high-low))+1))
}

func (m *model) settle(ids []int) {
	for _, id := range ids {
		m.settled[id] = true
	}
}

func (m *model) produce() {
	for range 1 + m.random.IntN(5) {
		m.records++
		m.from.append(m.records)
	}
	if m.random.IntN(3) == 0 {
		m.from.append(0)
	}
}

func (m *model) mirror(until route.Offset) {
	m.extend(func(b *offsets.MapBuilder) {
		for at := m.checkpoint().SourceOffset; at < until; at++ {
			if id := m.from.log[at]; id != 0 {
				b.Add(at, m.to.bounds().End, 1)
				m.to.append(id)
			}
		}
		b.Add(until, m.to.bounds().End, 0)
	})
}

// consume lets the group read on the source. A group below the log start offset has lost those records by itself.
func (m *model) consume() {
	next := m.between(max(m.from.offset("billing"), m.from.bounds().Start), m.from.bounds().End)
	m.settle(m.from.log[max(0, m.from.offset("billing")):next])
	m.from.commit("billing", orders(0), next)
	m.stayed = false
}

// try runs a consumer on the target whose results are discarded. Only its reads of gaps count, because group sync has no
// other evidence for them. If the group has not followed the cutover, this consumer is the application itself.
func (m *model) try() {
	next := m.between(m.to.bounds().Start, m.to.bounds().End)
	if m.stayed {
		m.settle(m.to.log[:next])
	}
	for _, g := range m.gaps {
		if g.OnTarget && g.From < next {
			m.settle(m.to.log[g.From:min(g.To, next)])
		}
	}
	m.to.commit("billing", orders(0), next)
}

func (m *model) accept() {
	if len(m.gaps) > 0 {
		g, on := &m.gaps[m.random.IntN(len(m.gaps))], m.from
		g.Accepted = time.Now()
		if g.OnTarget {
			on = m.to
		}
		m.settle(on.log[g.From:g.To])
	}
}

// sync runs a round, compares the row with the logs, and returns the row's Skips.
func (m *model) sync(req Request) int64 {
	m.withGaps(m.gaps...)
	status, err := m.SyncNow(m.t.Context(), req)
	require.NoError(m.t, err)
	g, found := status.Group("billing")
	if !found { // the offsets have never been read, which Status.Error reports
		require.NotEmpty(m.t, status.Error)
		return Unknown
	}
	row, offset := g.Partitions[0], m.to.offset("billing")
	check := func(holds bool, violation string, id int) {
		if !holds {
			m.t.Fatalf("%s (record %d) after\n%s\nsource %v\ntarget %v\ngaps %+v\nrow %+v",
				violation, id, strings.Join(m.steps, "\n"), m.from.log, m.to.log, m.gaps, row)
		}
	}
	var reads []int // auto.offset.reset is latest
	if offset >= m.to.bounds().Start {
		reads = m.to.log[offset:]
	}
	if row.Skips == 0 {
		for _, id := range slices.Concat(m.from.log[m.from.bounds().Start:m.checkpoint().SourceOffset], m.to.log[m.to.bounds().Start:]) {
			check(id == 0 || m.settled[id] || slices.Contains(reads, id), "a record is skipped", id)
		}
	}
	if row.Repeats == 0 {
		for _, id := range m.from.log[:max(0, m.from.offset("billing"))] {
			check(id == 0 || !slices.Contains(reads, id), "a record is repeated", id)
		}
	}
	var repeated int64
	for _, id := range m.from.log[:max(0, m.from.offset("billing"))] {
		if id != 0 && slices.Contains(reads, id) {
			repeated++
		}
	}
	check(row.RepeatsAtMost == Unknown || repeated <= row.RepeatsAtMost, "more records are repeated than the bound allows", 0)
	check(row.State != Exact || row.Effect == Effect{}, "an exact row has an effect", 0)
	check(row.State != Earlier || row.Skips == 0, "an earlier row skips", 0)
	m.seen[string(row.State)]++
	m.seen[string(row.Problem)]++
	m.seen[row.Reason]++
	return row.Skips
}

// reverse moves the group to the target, and mirrors in the other direction. The unmirrored records become a gap.
func (m *model) reverse(req Request) {
	if m.sync(req) != 0 { // the operator accepts the blocker, but not the gaps on the cluster that the group leaves
		if m.to.offset("billing") < m.to.bounds().Start {
			m.to.commit("billing", orders(0), m.to.bounds().End)
		}
		m.settle(m.to.log[:m.to.offset("billing")])
	}
	c, end := m.checkpoint(), m.from.bounds().End
	if c.SourceOffset < end {
		m.gaps = append(m.gaps, offsets.Gap{Kind: offsets.GapStranded, From: c.SourceOffset, To: end})
	}
	for i := range m.gaps {
		m.gaps[i].OnTarget = !m.gaps[i].OnTarget
	}
	b := c.ReversedMap(c.SourceOffset, c.TargetOffset)
	b.Add(c.TargetOffset, end, 0)
	m.connect(m.to, m.from)
	m.stayed = true
	m.checkpoints[orders(0)] = offsets.Checkpoint{SourceOffset: c.TargetOffset, TargetOffset: end}.WithMap(&b)
}

func (m *model) connect(from, to *site) {
	m.from, m.to, m.rig = from, to, rigBetween(m.t, from.fakeCluster, to.fakeCluster)
	from.assigned, to.assigned = map[string][]string{"billing": {"orders"}}, nil
	if from.offsets["billing"] == nil {
		from.offsets["billing"] = nil // the group has members, so it is listed
	}
}

func TestRowsMatchWhatTheGroupWouldRead(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	actions := []struct {
		name   string
		weight int
		do     func(*model)
	}{
		{"produce", 6, (*model).produce},
		{"consume", 5, (*model).consume},
		{"mirror some", 3, func(m *model) { m.mirror(m.between(m.checkpoint().SourceOffset, m.from.bounds().End)) }},
		{"mirror all", 3, func(m *model) { m.mirror(m.from.bounds().End) }},
		{"sync", 6, func(m *model) { m.sync(Request{}) }},
		{"sync without the source", 2, func(m *model) { m.sync(Request{WithoutSource: true}) }},
		{"force", 1, func(m *model) { m.sync(Request{Force: "billing"}) }},
		{"promote", 2, func(m *model) { m.reverse(Request{}) }},
		{"fail over", 2, func(m *model) { m.reverse(Request{WithoutSource: true}) }},
		{"fail to commit", 1, func(m *model) { m.to.commitErr = errDown; m.sync(Request{}); m.to.commitErr = nil }},
		{"restart", 1, func(m *model) { m.restart() }},
		{"try a consumer", 1, (*model).try},
		{"accept a gap", 1, (*model).accept},
		{"delete on the source", 1, func(m *model) { b := m.from.bounds(); b.Start = m.between(b.Start, m.checkpoint().SourceOffset/2) }},
		{"delete on the target", 1, func(m *model) { b := m.to.bounds(); b.Start = m.between(b.Start, b.End/2) }},
	}
	var weighted []int
	for i, action := range actions {
		weighted = append(weighted, slices.Repeat([]int{i}, action.weight)...)
	}
	seen := map[string]int{}
	for seed := range uint64(300) {
		m := &model{rig: &rig{t: t}, random: rand.New(rand.NewPCG(seed, 0)), settled: map[int]bool{}, seen: seen}
		m.connect(newSite("a"), newSite("b"))
		m.checkpoints[orders(0)], m.steps = offsets.Checkpoint{}, []string{fmt.Sprint("seed ", seed)}
		for range 60 {
			action := actions[weighted[m.random.IntN(len(weighted))]]
			m.steps = append(m.steps, fmt.Sprintf("%s (source: group at %d, log from %d; target: group at %d, log from %d)",
				action.name, m.from.offset("billing"), m.from.bounds().Start, m.to.offset("billing"), m.to.bounds().Start))
			action.do(m)
		}
	}
	for _, result := range []string{string(Exact), string(RecordsNotMirrored), string(RecordsDeleted), string(TargetOffsetWins), reasonTargetGap(route.DefaultName)} {
		require.Greater(t, seen[result], 50, "the generator rarely reaches: %s", result)
	}
}
