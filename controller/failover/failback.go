package failover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// reversed returns the topic mapping of the reverse route.
func (p *storedPlan) reversed() map[string]string {
	mapping := make(map[string]string, len(p.Mapping))
	for name, topic := range p.Mapping {
		mapping[topic.Target] = name
	}
	return mapping
}

// checkFailback checks a failback before it starts, and sets the forecast.
func (d *draft) checkFailback(ctx context.Context) (*findings, error) {
	p := &d.plan
	o, promoted, err := d.observePromoted(ctx, p)
	if err != nil {
		return nil, err
	}
	p.WithSource, p.Partitions = true, partitionsOf(promoted)
	f := checkFailback(o, promoted)
	new(activity).check(f, o, time.Now(), d.cfg.Quiet, true)
	mirrored, err := d.topics(ctx)
	if err != nil {
		return nil, err
	}
	sources := map[string]int{} // by target topic
	for _, topic := range mirrored {
		sources[topic.Target]++
	}
	for name, one := range d.now.promoted {
		if _, counted := mirrored[name]; !counted {
			sources[one.Target]++
		}
	}
	for _, name := range p.Topics {
		if sources[p.Mapping[name].Target] > 1 {
			f.addTopic(rule{code: status.FailbackImpossible, effect: fails, summary: "topics share their target topic with another topic"}, name, "")
		}
	}
	if p.ReverseRoute, err = d.deps.Routes.Choose(ctx, d.req.ReverseRoute, p.reversed()); err != nil {
		f.add(rule{
			code: status.RouteConflict, effect: fails, summary: "no route can mirror the topics back",
			remedy: "Correct the route that the message names, or choose another one with `--reverse-route`.",
		}, err.Error())
		return f, nil
	}
	return f, d.checkReverse(ctx, f, p)
}

// checkReverse checks that an existing reverse route does not mirror the topics already, and that it syncs their groups.
func (d *draft) checkReverse(ctx context.Context, f *findings, p *storedPlan) error {
	m := d.deps.Routes.Manager(p.ReverseRoute)
	if m == nil {
		return nil
	}
	for _, pattern := range d.cfg.Groups {
		if !slices.Contains(m.cfg.Groups, pattern) {
			d.notes.add(rule{
				code: status.GroupNotSynced, effect: warns, summary: "route " + p.ReverseRoute + " lacks group patterns of this route",
				remedy: "Add them to `sync.groups.include` of that route, or pass `--reverse-route` with a new name.",
			}, pattern)
		}
	}
	reverse, err := m.leading(ctx)
	if err != nil {
		return err
	}
	mirrored, err := reverse.topics(ctx)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(p.reversed())) {
		if _, assigned := mirrored[name]; !assigned {
			continue
		}
		// A topic that loop detection has rejected is assigned, but has no checkpoint.
		stored, err := reverse.deps.Store.Load(ctx, []route.Partition{{Topic: name}})
		if err != nil {
			return fmt.Errorf("read the checkpoints of route %s: %w", p.ReverseRoute, err)
		}
		if len(stored) > 0 {
			f.addTopic(rule{
				code: status.RouteConflict, effect: fails, summary: "route " + p.ReverseRoute + " mirrors the topics already",
				remedy: "No failback is needed, so move only the applications.",
			}, name, "")
		}
	}
	return nil
}

// observePromoted observes the topics of a failback. The returned promotions have the source's current log end
// offsets.
func (t *term) observePromoted(ctx context.Context, p *storedPlan) (*observation, map[string]*promotion, error) {
	o, err := t.observe(ctx, p.Mapping, true)
	if err != nil {
		return nil, nil, err
	}
	if err = t.confirm(ctx, p.Topics, o.source); err != nil {
		return nil, nil, err
	}
	stored, promoted := t.state.Load().promoted, map[string]*promotion{}
	for _, name := range p.Topics {
		if stored[name] == nil || stored[name].Target != p.Mapping[name].Target {
			return nil, nil, refusal(rule{code: status.NotPromoted}, name)
		}
		promoted[name] = stored[name].clone()
		for n := range promoted[name].Partitions {
			promoted[name].Partitions[n].measure(o.source.of(route.Partition{Topic: name, Partition: int32(n)}))
		}
	}
	o.late = t.findLateCopies(ctx, o, promoted)
	return o, promoted, nil
}

// confirm finds and stores the source offsets of the records in cutover.Unconfirmed. It skips the partitions that are
// unreachable on the source.
func (t *term) confirm(ctx context.Context, topics []string, source *logs) error {
	for _, name := range topics {
		old := t.state.Load().promoted[name]
		if old == nil || old.SourceID.Differs(source.topics[name].ID) {
			continue
		}
		next := old.clone()
		for n, c := range old.Partitions {
			p := route.Partition{Topic: name, Partition: int32(n)}
			if log := source.of(p); c.Unconfirmed == 0 || log.Err != nil || log.LastStable < c.mirrored() {
				continue
			}
			after, err := t.deps.Source.skip(ctx, p, c.Source, c.Unconfirmed)
			if err != nil {
				return fmt.Errorf("read source partition %s: %w", p, err)
			}
			next.Partitions[n].Source, next.Partitions[n].Unconfirmed = after, 0
		}
		if slices.Equal(old.Partitions, next.Partitions) {
			continue
		}
		err := t.update(ctx, func(s *state) (map[string]row, error) {
			if s.promoted[name] != old { // a concurrent call was faster
				return map[string]row{}, nil
			}
			return map[string]row{keyPromoted + name: {Promoted: next}}, nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// awaitOldSource waits until the stranded tail has stopped growing.
func (r *run) awaitOldSource(ctx context.Context, p *storedPlan) (*findings, error) {
	o, promoted, err := r.observePromoted(ctx, p)
	if err != nil {
		return nil, err
	}
	f := checkFailback(o, promoted)
	// A source that has not grown since the cutover needs no further observation.
	unchanged := !slices.ContainsFunc(partitionsOf(promoted), func(p Partition) bool { return p.Missing != 0 })
	if !r.activity.check(f, o, time.Now(), r.cfg.Quiet, true) && !unchanged {
		return f, errWatching
	}
	return f, nil
}

func (r *run) prepareReverse(ctx context.Context, p *storedPlan) (*findings, error) {
	return &findings{}, r.deps.Routes.Prepare(ctx, p.ReverseRoute, p.reversed())
}

func (r *run) reverse(ctx context.Context, p *storedPlan) (*term, error) {
	m := r.deps.Routes.Manager(p.ReverseRoute)
	if m == nil { // an operator may have removed the route
		return nil, errors.Join(fmt.Errorf("route %s is not running", p.ReverseRoute), r.deps.Routes.Prepare(ctx, p.ReverseRoute, p.reversed()))
	}
	// A stored plan can start at any step, and the steps change the state of the route that the plan names.
	if _, err := r.deps.Routes.Choose(ctx, p.ReverseRoute, p.reversed()); err != nil {
		return nil, err
	}
	t, err := m.leading(ctx)
	if errors.Is(err, control.ErrNotLeader) { // its term begins shortly after the route has been created
		return nil, fmt.Errorf("waiting for route %s to start", p.ReverseRoute)
	} else if err != nil {
		return nil, fmt.Errorf("route %s: %w", p.ReverseRoute, err)
	}
	return t, nil
}

// seedOf returns the first checkpoint of the reverse route, without its partition and its producer ID. forward is the
// last checkpoint of this route.
func seedOf(forward offsets.Checkpoint, c cutover, source, target wire.LogOffsets) offsets.Checkpoint {
	from, to := c.mirrored(), c.Target
	if source.End < from { // the source has lost mirrored records, and the operator has forced the failback
		from, to = source.End, min(to, max(0, forward.Translate(source.End).Offset))
	}
	b := forward.ReversedMap(from, to)
	seed := offsets.Checkpoint{SourceOffset: max(to, target.Start), TargetOffset: source.End, LeaderEpoch: -1, Fingerprint: offsets.SeedFingerprint, Clean: true}
	b.Add(seed.SourceOffset, seed.TargetOffset, 0) // the stranded tail has no mirrored record
	return seed.WithMap(&b)
}

// seedReverse replaces the checkpoints of the reverse route, which does not mirror the topics before the next step.
func (r *run) seedReverse(ctx context.Context, p *storedPlan) (*findings, error) {
	reverse, err := r.reverse(ctx, p)
	if err != nil {
		return nil, err
	}
	targets := slices.Sorted(maps.Keys(p.reversed()))
	if err = reverse.deps.Mirror.Stop(ctx, targets); err != nil {
		return nil, err
	}
	if err = reverse.deps.Mirror.Stopped(ctx, targets); err != nil {
		return nil, err
	}
	o, promoted, err := r.observePromoted(ctx, p)
	if err != nil {
		return nil, err
	}
	f := checkFailback(o, promoted)
	if len(f.list(waits, fails, p.Force)) > 0 {
		return f, nil
	}
	var seeds []offsets.Checkpoint
	rows := map[string]row{}
	for name, one := range promoted {
		rows[keyPromoted+name] = row{Promoted: one}
		for n, c := range one.Partitions {
			from, to := route.Partition{Topic: name, Partition: int32(n)}, route.Partition{Topic: one.Target, Partition: int32(n)}
			seed := seedOf(o.checkpoints[from], c, o.source.of(from), o.target.of(to))
			seed.Partition, seed.SourceTopicID, seed.TargetTopicID = to, o.target.topics[one.Target].ID, o.source.topics[name].ID
			seeds = append(seeds, seed)
		}
	}
	parts := partitionsOf(promoted)
	tails, err := r.findTails(ctx, parts)
	if err != nil {
		return nil, err
	}
	if err = errors.Join(reverse.seed(ctx, seeds), reverse.put(ctx, tails), r.put(ctx, rows)); err != nil {
		return nil, err
	}
	p.Totals.setPartitions(parts)
	p.PartitionChunks, err = r.saveReport(ctx, p.ID, partPartitions, parts)
	return f, err
}

// findTails returns the rows that describe the stranded tails to the reverse route.
func (r *run) findTails(ctx context.Context, parts []Partition) (map[string]row, error) {
	rows := map[string]row{}
	var mu sync.Mutex
	var scans errgroup.Group
	scans.SetLimit(concurrentScans)
	for _, one := range parts {
		key := keyReturned + one.TargetTopic
		if rows[key].Returned == nil {
			rows[key] = row{Returned: &returned{Tails: map[int32]tailRange{}, Starts: map[int32]route.Offset{}}}
		}
		rows[key].Returned.Starts[one.Partition] = one.SourceEnd
		if one.Missing <= 0 {
			continue
		}
		tails, p := rows[key].Returned.Tails, one.source()
		scans.Go(func() error {
			tail, err := r.deps.Source.tail(ctx, p, one.SourceOffset, one.SourceEnd)
			if err != nil {
				return fmt.Errorf("read source partition %s: %w", p, err)
			}
			mu.Lock()
			defer mu.Unlock()
			tails[p.Partition] = tail
			return nil
		})
	}
	return rows, scans.Wait()
}

// seed replaces checkpoints of this route. They get a new producer ID, because the target may still have the producer
// state from the last time that this route mirrored the topics.
func (t *term) seed(ctx context.Context, seeds []offsets.Checkpoint) error {
	id := int64(-1)
	if !t.cfg.AtLeastOnce {
		var err error
		if id, _, err = t.deps.Target.Client.InitProducerID(ctx); err != nil {
			return fmt.Errorf("allocate a producer ID for the reverse route: %w", err)
		}
	}
	parts := make([]route.Partition, len(seeds))
	for i := range seeds {
		parts[i] = seeds[i].Partition
	}
	stored, err := t.deps.Store.Load(ctx, parts)
	if err != nil {
		return fmt.Errorf("read the checkpoints of the reverse route: %w", err)
	}
	requests := make([]offsets.BeginRequest, len(seeds))
	for i := range seeds {
		requests[i].Next = seeds[i]
		requests[i].Next.ProducerID = id
		if old, exists := stored[parts[i]]; exists {
			requests[i].Old = &old
		}
	}
	if err := t.deps.Store.BeginAll(ctx, requests); err != nil {
		return fmt.Errorf("store the checkpoints of the reverse route: %w", err)
	}
	return nil
}

// startReverse lets the reverse route mirror the topics. If that route has promoted them before, the promotion ends.
func (r *run) startReverse(ctx context.Context, p *storedPlan) (*findings, error) {
	reverse, err := r.reverse(ctx, p)
	if err != nil {
		return nil, err
	}
	targets := slices.Sorted(maps.Keys(p.reversed()))
	described := r.deps.Target.describe(ctx, targets, r.cfg.ReadTimeout)
	stored, counts, ended, failedBack := r.state.Load().promoted, map[string]int32{}, map[string]row{}, map[string]row{}
	for name, topic := range p.Mapping {
		counts[topic.Target] = max(topic.Partitions, int32(len(described.topics[topic.Target].Partitions)))
		ended[keyPromoted+topic.Target] = row{}
		if stored[name] != nil {
			next := stored[name].clone()
			next.ReverseRoute, next.FailbackPlan, next.Retired = p.ReverseRoute, p.ID, time.Time{}
			failedBack[keyPromoted+name] = row{Promoted: next}
		}
	}
	if err = r.deps.Mirror.DeleteLoopMarkers(ctx, targets); err != nil {
		return nil, err
	}
	// These rows come first. Otherwise the reverse route's records would count as writes to the old source.
	if err = r.put(ctx, failedBack); err != nil {
		return nil, err
	}
	if err = reverse.put(ctx, ended); err != nil {
		return nil, err
	}
	if err = reverse.deps.Mirror.Resume(ctx, counts); err != nil {
		return nil, err
	}
	_, err = reverse.topics(ctx) // the status of this route depends on them; see mirrorsBack
	return &findings{}, err
}
