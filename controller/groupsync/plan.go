package groupsync

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

const (
	reasonActive     = "the group has members on the target"
	reasonTargetWins = "a consumer or an operator has committed this offset on the target; " +
		"it is kept until the group moves past it on the source"
	reasonOtherRoute = "another route syncs this group to the same target partition; exclude the group from one of the routes, " +
		"or run `causeway groups sync GROUP --force` if the other route no longer exists"
)

// plan holds the outcome of a round for one group.
type plan struct {
	*round

	name     string
	memory   *memory
	onTarget groups.Offsets
	obstacle Result // applies to all partitions; its state is empty if there is none

	rows    []Partition
	commits groups.Offsets
	markers map[route.Partition]*marker // the markers of the commits
}

// plan decides about all offsets of a group.
func (r *round) plan(name string) *plan {
	p := &plan{round: r, name: name, memory: r.term.groups[name], commits: groups.Offsets{}, markers: map[route.Partition]*marker{}}
	var err error
	if p.onTarget, err = r.target.group(name); err != nil {
		p.obstacle = failure(TargetUnavailable, err)
	} else if r.target.listing.Groups[name].Active() {
		p.obstacle = resultOf(ActiveOnTarget, reasonActive)
	}
	p.rows = make([]Partition, 0, len(p.memory.commits))
	for target, sources := range p.byTarget() {
		offset, result := p.planTarget(target, sources)
		for _, source := range sources {
			if c, committed := p.memory.commits[source]; committed {
				p.addRow(source, c, offset, result)
			}
		}
	}
	return p
}

func (p *plan) addRow(source route.Partition, c commit, offset route.Offset, result Result) {
	target := p.partition(source).target
	p.rows = append(p.rows, Partition{
		Topic: source.Topic, Partition: source.Partition, SourceOffset: c.offset,
		TargetTopic: target.Topic, TargetPartition: target.Partition, TargetOffset: offset, Result: result,
	})
}

// byTarget returns the sorted source partitions of each target partition in which the group needs an offset. It includes
// the partitions of the same topics in which the group has no offset, because the group has not read their records. It
// adds the rows of partitions without a target partition.
func (p *plan) byTarget() map[route.Partition][]route.Partition {
	out := make(map[route.Partition][]route.Partition, len(p.memory.commits))
	topics := map[string]bool{}
	for source, c := range p.memory.commits {
		switch s := p.partition(source); {
		case s.target.Partition >= 0:
			out[s.target], topics[source.Topic] = append(out[s.target], source), true
		case !c.synced || s.obstacle.Problem != TopicNotMirrored && s.obstacle.Problem != CopyOfTarget: // otherwise the topic is another route's copy
			p.addRow(source, c, route.NoOffset, s.obstacle)
		}
	}
	for topic := range topics {
		for n := range p.topics[topic].Partitions {
			source := route.Partition{Topic: topic, Partition: n}
			if _, committed := p.memory.commits[source]; committed {
				continue
			}
			if target := p.partition(source).target; out[target] != nil {
				out[target] = append(out[target], source)
			}
		}
	}
	for _, sources := range out {
		slices.SortFunc(sources, route.Partition.Compare)
	}
	return out
}

// planTarget decides about one target partition. It returns the group's offset there after the round.
func (p *plan) planTarget(target route.Partition, sources []route.Partition) (route.Offset, Result) {
	s := situation{current: route.NoOffset, refresh: p.term.refresh, force: p.name == p.req.Force}
	if current, exists := p.onTarget[target]; exists {
		if s.current, s.written = current.Offset, markerOf(current); s.written != nil {
			p.memory.written[target] = s.written
		}
	}
	if p.obstacle.State != "" {
		return s.current, p.obstacle
	}
	t, problem := p.translate(sources, &s)
	if problem.State != "" {
		return s.current, problem
	}
	t = stopAtOppositeRecords(p.holdForFormerSources(t, &s), p.partition(sources[0]), &s)
	t = stopAtStrandedRecords(t, p.partition(sources[0]), &s)
	log := p.partition(sources[0]).targetLog
	s.want.offset, s.want.exact = min(max(t.Offset, log.Start), log.End), t.Precision == offsets.Exact
	s.logEnd, s.lastWritten = log.End, p.memory.written[target]
	d := decide(&s)
	if d.problem != "" {
		reasons := map[Problem]string{TargetOffsetWins: reasonTargetWins, OtherRoute: reasonOtherRoute}
		return s.current, resultOf(d.problem, reasons[d.problem])
	}
	if d.commit {
		p.commits[target], p.markers[target] = groups.Committed{Offset: d.result.offset, Metadata: d.result.String()}, new(d.result)
	}
	if missing := p.missingRecords(sources, t); missing.State != "" {
		return d.result.offset, missing
	}
	if d.result.exact {
		return d.result.offset, Result{State: Exact}
	}
	return d.result.offset, Result{State: Earlier, Reason: t.Reason, ahead: t.Precision == offsets.Clamped}
}

// translate translates the offsets of the source partitions of one target partition, and describes them in s.want.
func (p *plan) translate(sources []route.Partition, s *situation) (offsets.Translation, Result) {
	s.want.at = p.start
	all := make([]offsets.Translation, len(sources))
	for i, source := range sources {
		partition := p.partition(source)
		c, committed := p.memory.commits[source]
		if committed {
			s.want.cluster, s.want.origin = c.cluster, c.origin
		} else {
			c.topicID = partition.topicID // the group has read nothing, which is the same as offset 0
		}
		s.want.sources = append(s.want.sources, sourceOffset{partition: source, offset: c.offset, topicID: c.topicID})
		var problem Result
		if all[i], problem = partition.translate(c); problem.State != "" {
			return all[i], problem
		}
	}
	t := lowest(all)
	if alreadyExact := s.written != nil && s.written.exact && slices.Equal(s.written.sources, s.want.sources); alreadyExact ||
		len(sources) > 1 || t.Precision != offsets.Earlier {
		return t, Result{}
	}
	c := &p.partition(sources[0]).checkpoint
	key := refinement{s.want.sources[0], c.TargetTopicID, c.ProducerID, c.ProducerEpoch}
	p.inexact[key] = true
	if offset, found := p.term.refiner.result(key); found {
		t = offsets.Translation{Offset: offset, Precision: offsets.Exact}
	}
	return t, Result{}
}

// finish applies the result of the commits to the rows, and stores the rows in the group's memory.
func (p *plan) finish(failures groups.Failures) {
	m := p.memory
	maps.DeleteFunc(p.markers, func(target route.Partition, _ *marker) bool { return failures[target] != nil })
	maps.Copy(m.written, p.markers)
	_, sourceErr := p.source.group(p.name)
	slices.SortFunc(p.rows, func(a, b Partition) int { return a.source().Compare(b.source()) })
	for i := range p.rows {
		row := &p.rows[i]
		target := route.Partition{Topic: row.TargetTopic, Partition: row.TargetPartition}
		if err := failures[target]; err != nil {
			row.Result, row.TargetOffset = failure(TargetUnavailable, fmt.Errorf("commit the offset: %w", err)), route.NoOffset
			if before, exists := p.onTarget[target]; exists {
				row.TargetOffset = before.Offset
			}
		}
		if row.Problem == "" && sourceErr == nil {
			row.LastSync = p.start
		} else if j, found := slices.BinarySearchFunc(m.rows, row.source(), compareSource); found {
			row.LastSync = m.rows[j].LastSync
		}
	}
	m.rows = p.rows
}

func compareSource(row Partition, p route.Partition) int {
	return cmp.Or(cmp.Compare(row.Topic, p.Topic), cmp.Compare(row.Partition, p.Partition))
}
