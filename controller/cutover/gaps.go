package cutover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/boundary"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// Gap is a known gap, with the names that identify its log after any number of changes of direction.
type Gap struct {
	offsets.Gap

	Topic        string `json:"topic"`         // the source topic of the route's present direction
	Cluster      string `json:"cluster"`       // the name of the cluster that has or had the records
	ClusterTopic string `json:"cluster_topic"` // the name of the topic on that cluster
	// Code is the condition that the gap causes until it is accepted: stranded_records or known_gaps.
	Code status.Code `json:"code"`
}

func codeOf(g *offsets.Gap) status.Code {
	if !g.OnTarget && (g.Kind == offsets.GapStranded || g.Kind == offsets.GapForeign) {
		return status.StrandedRecords
	}
	return status.KnownGaps
}

func hasStranded(gaps []offsets.Gap) bool {
	return slices.ContainsFunc(gaps, func(g offsets.Gap) bool { return g.Accepted.IsZero() && codeOf(&g) == status.StrandedRecords })
}

// describeGap returns a text such as "stranded: offsets 10 to 19 on a".
func describeGap(g *offsets.Gap, source, target string) string {
	if g.OnTarget {
		source = target
	}
	if g.Inexact {
		source += "; the other cluster may have some of these records"
	}
	return fmt.Sprintf("%s: offsets %d to %d on %s", g.Kind, g.From, g.To-1, source)
}

// flipped returns gaps as the opposite direction sees them.
func flipped(gaps []offsets.Gap) []offsets.Gap {
	gaps = slices.Clone(gaps)
	for i := range gaps {
		gaps[i].OnTarget = !gaps[i].OnTarget
	}
	return gaps
}

// withoutCopied removes the source offsets that a direction copies if it starts at a seed. An example is the records that
// producers wrote to a standby after the last mirrored record, before that standby was promoted. It works in place.
func withoutCopied(gaps []offsets.Gap, seed *offsets.Checkpoint) []offsets.Gap {
	for i := range gaps {
		if g := &gaps[i]; !g.OnTarget && g.Partition == seed.Partition.Partition && !g.TopicID.Differs(seed.SourceTopicID) {
			g.To = min(g.To, max(g.From, seed.SourceOffset))
		}
	}
	return slices.DeleteFunc(gaps, func(g offsets.Gap) bool { return g.From == g.To })
}

// unknownTails returns a gap without an end for each partition whose source could not be read at the latest attempt. These
// gaps are stored only if the source is given up.
func (p *promotion) unknownTails() (gaps []offsets.Gap) {
	for n := range p.Partitions {
		if c := &p.Partitions[n]; !c.Measured {
			g := offsets.Gap{
				Kind:      offsets.GapStranded,
				TopicID:   p.SourceID,
				Partition: int32(n),
				From:      c.Source,
				To:        route.NoOffset,
				At:        p.At,
			}
			g.Inexact = !c.Proven
			if c.Proven {
				g.From = max(c.Source, c.End)
			}
			gaps = append(gaps, g)
		}
	}
	return gaps
}

// abandonedTails returns the unknown tails of the partitions whose source has not been read since the cutover, as accepted gaps.
func (p *promotion) abandonedTails() []offsets.Gap {
	gaps := slices.DeleteFunc(p.unknownTails(), func(g offsets.Gap) bool { return p.Partitions[g.Partition].Proven })
	for i := range gaps {
		gaps[i].Accepted = time.Now().UTC()
	}
	return gaps
}

// knownGaps returns the gaps as of the latest read, by source topic. The caller must not change them.
func (t *term) knownGaps() map[string][]offsets.Gap { return *t.watch.gaps.Load() }

// readGaps reads the whole table, to which the workers add too.
func (t *term) readGaps(ctx context.Context) error {
	if err := t.watch.readingGaps.Lock(ctx); err != nil {
		return err
	}
	defer t.watch.readingGaps.Unlock()
	all, err := offsets.Gaps(t.deps.Store).Load(ctx)
	if err != nil {
		return fmt.Errorf("read the known gaps from the checkpoint store: %w", err)
	}
	t.watch.gaps.Store(&all)
	return nil
}

// changeGaps replaces the gaps of some topics.
func (t *term) changeGaps(ctx context.Context, topics []string, change func(topic string, known []offsets.Gap) []offsets.Gap) error {
	if err := offsets.ChangeGaps(ctx, t.deps.Store, topics, change); err != nil {
		return err
	}
	return t.readGaps(ctx)
}

// addGaps stores gaps, by source topic. A gap without a time gets the current one.
func (t *term) addGaps(ctx context.Context, found map[string][]offsets.Gap) error {
	maps.DeleteFunc(found, func(_ string, gaps []offsets.Gap) bool { return len(gaps) == 0 })
	if len(found) == 0 {
		return nil
	}
	for _, gaps := range found {
		for i := range gaps {
			gaps[i].At = cmp.Or(gaps[i].At, time.Now().UTC())
		}
	}
	if err := offsets.AddGaps(ctx, t.deps.Store, found); err != nil {
		return err
	}
	return t.readGaps(ctx)
}

// acceptGaps accepts those gaps of some topics that match.
func (t *term) acceptGaps(ctx context.Context, topics []string, matches func(*offsets.Gap) bool) error {
	return t.changeGaps(ctx, topics, func(_ string, known []offsets.Gap) []offsets.Gap {
		for i := range known {
			if known[i].Accepted.IsZero() && matches(&known[i]) {
				known[i].Accepted = time.Now().UTC()
			}
		}
		return known
	})
}

// ownGaps returns the gaps for which this direction is responsible. A failback hands the gaps of a topic to the opposite one.
func (t *term) ownGaps(s *state) map[string][]offsets.Gap {
	gaps := maps.Clone(t.knownGaps())
	maps.DeleteFunc(gaps, func(name string, _ []offsets.Gap) bool { return t.handedOver(s.promoted[name]) })
	return gaps
}

// Gaps returns the known gaps of the direction, sorted by topic, partition and offset. Call CheckSource first to include the
// latest writes to the source of a promoted topic. If that source could not be read, the list has a gap without an end.
func (m *Manager) Gaps(ctx context.Context) (all []Gap, err error) {
	t, err := m.leading(ctx)
	if err != nil {
		return nil, err
	}
	s := t.state.Load() // before the gaps, which are stored before the rows
	if err = t.readGaps(ctx); err != nil {
		return nil, err
	}
	gaps := t.ownGaps(s)
	for _, name := range s.unsettled() {
		gaps[name] = offsets.WithGaps(gaps[name], s.promoted[name].unknownTails()...)
	}
	for _, topic := range slices.Sorted(maps.Keys(gaps)) {
		for _, g := range gaps[topic] {
			named := Gap{Gap: g, Topic: topic, Cluster: m.deps.Route.Source, ClusterTopic: topic, Code: codeOf(&g)}
			if g.OnTarget {
				named.Cluster, named.ClusterTopic = m.deps.Route.Target, m.deps.TargetName(topic)
			}
			all = append(all, named)
		}
	}
	return all, nil
}

// contains reports whether a stored gap has all offsets of a gap that a client has listed. A stranded tail can grow in between.
func contains(stored *offsets.Gap, listed *Gap) bool {
	return stored.OnTarget == listed.OnTarget && stored.Partition == listed.Partition && stored.TopicID == listed.TopicID &&
		stored.From <= listed.From && listed.From < listed.To && listed.To <= stored.To
}

func notListed(g *Gap) error {
	return &route.NotFoundError{
		What: "gap",
		Name: fmt.Sprintf("%s-%d from offset %d to %d", g.Topic, g.Partition, g.From, g.To),
	}
}

// AcceptGaps accepts exactly the offsets of gaps that Gaps has returned, so it never accepts records that the operator has
// not seen. It is idempotent. It changes nothing and returns *route.NotFoundError if a gap is not stored or has no end.
func (m *Manager) AcceptGaps(ctx context.Context, listed []Gap) error {
	t, err := m.leading(ctx)
	if err != nil {
		return err
	}
	own := t.ownGaps(t.state.Load())
	byTopic := map[string][]Gap{}
	for i := range listed {
		g := &listed[i]
		if !slices.ContainsFunc(own[g.Topic], func(stored offsets.Gap) bool { return contains(&stored, g) }) {
			return notListed(g)
		}
		byTopic[g.Topic] = append(byTopic[g.Topic], *g)
	}
	return t.changeGaps(ctx, slices.Collect(maps.Keys(byTopic)), func(topic string, known []offsets.Gap) []offsets.Gap {
		for n := range byTopic[topic] {
			g := &byTopic[topic][n]
			if i := slices.IndexFunc(known, func(stored offsets.Gap) bool { return stored.Accepted.IsZero() && contains(&stored, g) }); i >= 0 {
				whole := known[i]
				known[i].From = g.From
				known[i].To = g.To
				known[i].Accepted = time.Now().UTC()
				known = offsets.WithGaps(known, whole)
			}
		}
		return known
	})
}

// GapRecords returns the first page of the records of a gap that Gaps has returned, or of a UniqueRange that the latest dry run
// has listed. For the next page, set From to GapPage.Next. Errors: *route.NotFoundError and *RefusedError.
func (m *Manager) GapRecords(ctx context.Context, g Gap) (boundary.GapPage, error) {
	t, err := m.leading(ctx)
	if err != nil {
		return boundary.GapPage{}, err
	}
	known := slices.ContainsFunc(t.knownGaps()[g.Topic], func(stored offsets.Gap) bool { return contains(&stored, &g) })
	if !known && !t.scans.hasListed(&g) {
		return boundary.GapPage{}, notListed(&g)
	}
	target := t.deps.TargetName(g.Topic)
	if err = t.deps.Mirror.Permit(g.Topic, target); err != nil { // stored state must not give access to other topics
		return boundary.GapPage{}, err
	}
	cluster := t.deps.Source
	p := route.Partition{Topic: g.Topic, Partition: g.Partition}
	if g.OnTarget {
		cluster = t.deps.Target
		p.Topic = target
	}
	page, err := cluster.ReadGap(ctx, p, g.TopicID, g.From, g.To)
	if _, open := errors.AsType[boundary.OpenTransactionError](err); open {
		return page, refusal(rule{code: status.OpenTransaction}, err.Error())
	}
	return page, err
}
