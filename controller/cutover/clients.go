package cutover

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/cutover/boundary"
	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// This file reads what the checks in outcomes.go need to know about the clients of gateways.

// selectGateways decides whether the plan moves the clients. They move if the plan leaves no topic on their cluster. Any other
// plan must not take a topic away from them.
func (d *draft) selectGateways(ctx context.Context) error {
	a := d.plan
	s := d.now.state
	owner := d.term
	if !a.Kind.promotes() && a.Kind != Undo || len(a.Progress) == 0 {
		return nil
	}
	if err := errors.Join(d.gateways.Load(ctx), d.readClusterIDs(ctx)); err != nil {
		return err
	}
	if !d.gateways.View().Owned() {
		owner = cmp.Or(d.oppositeTerm(), owner)
	}
	v := owner.gateways.View()
	if onTarget := v.Moved() == (owner == d.term); len(v.IDs()) == 0 || !v.Owned() || onTarget != (a.Kind == Undo) {
		return nil
	}
	staying := s.unsettled()
	if a.Kind != Undo {
		staying = slices.DeleteFunc(slices.Sorted(maps.Keys(d.now.mirrored)), func(name string) bool { return s.promoted[name] != nil })
	}
	staying = slices.DeleteFunc(staying, a.active)
	switch {
	case owner == d.term && len(staying) == 0:
		a.Gateways = v.IDs()
		a.Generation = v.Generation
		if a.setSteps(); a.Kind != Undo { // the topics that the clients create in the meantime must move too
			a.WholeRoute = true
			a.Patterns = nil
		}
	case slices.ContainsFunc(staying, s.busy): // together, the plans could leave no topic
		d.notes.add(rule{code: status.CutoverInProgress, effect: refuses}, "a route with gateways runs one cutover at a time")
	default:
		o, err := d.observeLogs(ctx, a.topics(), false)
		if err != nil {
			return err
		}
		owner.gateways.RequestSurvey()
		d.notes.checkUnused(owner.gateways.AwaitSurvey(ctx), o, a.Kind)
	}
	return nil
}

// checkOtherGateways adds the clients that use the plan's topics through the gateways of another route, and that therefore stay
// on the old cluster. A failover only warns, and does not wait for new surveys, because the other route must fail over too.
func (d *draft) checkOtherGateways(ctx context.Context, o *observation) {
	old := o.route.SourceCluster
	if d.plan.Kind == Undo {
		old = o.route.TargetCluster
	}
	unknown := rule{
		code:    status.TopicNotMoved,
		summary: "the clients of another route's gateways are not all known",
		remedy:  "Make sure that they do not use the topics.",
	}
	for _, m := range d.deps.Opposite.Others().Managers {
		other := m.loadedTerm()
		name := m.deps.Route.ID().Name
		if other == nil && d.plan.Kind != Failover {
			d.notes.add(unknown, "the state of route "+name+" has not been read")
		}
		if other == nil || !other.gateways.View().ForwardsTo(old) {
			continue
		}
		v := other.gateways.View()
		r := rule{
			code:    status.TopicNotMoved,
			remedy:  "Stop these clients, or connect them to a gateway of this route.",
			summary: "clients use the topics through the gateways of route " + name + ", which do not move",
		}
		if d.plan.Kind != Failover {
			other.gateways.RequestSurvey()
			v = other.gateways.AwaitSurvey(ctx)
			r.effect = refuses
			r.acceptable = true
			for _, id := range v.MayLackClients() {
				d.notes.add(unknown, "gateway "+id+" of route "+name)
			}
		}
		d.notes.addUsers(r, v, o, d.plan.Kind)
	}
}

// removeUnresponsive removes the gateways that the operator has declared as stopped. The switch still needs a gateway that
// becomes unresponsive later.
func (d *draft) removeUnresponsive(ctx context.Context) (err error) {
	if d.plan.movesClients() && slices.Contains(d.req.Accept, status.GatewayUnresponsive) {
		for _, id := range d.gateways.View().Unresponsive() {
			err = errors.Join(err, d.gateways.Remove(ctx, id))
			d.notes.addSubject(rule{
				code:    status.GatewayUnresponsive,
				summary: "unresponsive gateways were removed",
				remedy:  "Delete their `--state` before they start again.",
			}, status.ScopeResource, id, "")
		}
	}
	return err
}

// surveyClients runs all checks of the clients before a hold, with new surveys.
func (t *term) surveyClients(ctx context.Context, a *attempt, o *observation, synced *groupsync.Status) *clientFacts {
	var writes map[writer]write
	if a.Kind == Promote { // before the surveys, which then list every producer that has used a gateway for these writes
		var err error
		if writes, err = t.recentWrites(ctx, o); err != nil {
			a.add(rule{
				code:    status.GatewayBypassed,
				summary: "the producers of {source} cannot all be listed",
				remedy:  "Make sure that all producers use a gateway.",
			}, err.Error())
		}
	}
	t.gateways.RequestSurvey()
	facts := t.readClients(ctx, a, o, synced)
	a.checkClients(facts)
	if a.Kind == Promote {
		a.checkBypass(facts, writes)
	}
	return facts
}

// clientFactsOf returns the facts that need no further request.
func (t *term) clientFactsOf(v *gateways.View, o *observation, kind Kind) *clientFacts {
	return &clientFacts{
		observation: o,
		view:        v,
		clients:     withTopicNames(v.Clients(), o, kind),
		filled:      t.deps.Target.Filled,
		deleted:     map[string]bool{},
	}
}

// readClients waits for the requested surveys, and reads what the clusters know about their clients.
func (t *term) readClients(ctx context.Context, a *attempt, o *observation, synced *groupsync.Status) *clientFacts {
	f := t.clientFactsOf(t.gateways.AwaitSurvey(ctx), o, a.Kind)
	f.synced, f.groups = synced, groupsInUse(f.clients, synced, a.active)
	f.unsynced, f.ignored = slices.DeleteFunc(slices.Clone(f.groups), t.deps.SyncsGroup), t.deps.Ignored()
	ctx, cancel := context.WithTimeout(ctx, t.cfg.ReadTimeout)
	defer cancel()
	from, to := t.sides(a.Kind)
	_, err := to.Client.Request(ctx, -1, kmsg.NewPtrConsumerGroupDescribeRequest())
	f.classicOnly = errors.Is(err, wire.ErrUnsupported)
	if a.Kind == Failover {
		return f
	}
	f.members, f.rebalancing, f.membersErr = from.Members(ctx, f.groups)
	var others []string // a survey lists a deleted topic until the connection is closed
	for i := range f.clients {
		others = append(others, slices.DeleteFunc(topicsInUse(&f.clients[i]), a.active)...)
	}
	if len(others) == 0 {
		return f
	}
	if m, err := from.Client.Metadata(ctx); err == nil {
		hidden, err := from.Client.HiddenTopics(ctx, others...)
		for _, name := range others {
			f.deleted[name] = err == nil && hidden[name] == nil
		}
		for name, topic := range m.Topics {
			f.deleted[name], f.deleted[topic.ID.String()] = false, false
		}
	}
	return f
}

const (
	bypassWindow  = time.Minute // how long a write counts as recent
	bypassOffsets = 100         // the number of offsets that recentWrites reads at the end of a partition
)

// writer is a producer ID in a topic. All producers without idempotence have the ID -1.
type writer struct {
	topic string
	id    int64
}

// write is the latest write of a writer. Its time is that of the records.
type write struct {
	partition route.Partition
	at        time.Time
}

// recentWrites returns the producers that have recently written to the source. The producer state lacks the producers without
// idempotence, and its timestamps also change with transaction markers, so those producers are read from the logs.
func (t *term) recentWrites(ctx context.Context, o *observation) (map[writer]write, error) {
	ctx, cancel := context.WithTimeout(ctx, t.cfg.ReadTimeout)
	defer cancel()
	source := t.deps.Source
	names := slices.Collect(maps.Keys(o.topics))
	since := time.Now().Add(-bypassWindow)
	writes := map[writer]write{}
	last := cmp.Or(t.gateways.View().Switch, &gateways.Switch{})
	var mu sync.Mutex
	add := func(p route.Partition, id, timestamp int64) {
		mu.Lock()
		defer mu.Unlock()
		if at := time.UnixMilli(timestamp); at.After(cmp.Or(writes[writer{p.Topic, id}].at, since)) && !at.After(time.Now()) && !slices.Contains(last.MirrorIDs, id) {
			writes[writer{p.Topic, id}] = write{p, at}
		}
	}
	producers, err := source.Producers(ctx, names)
	if err == nil && len(producers) == 0 {
		err = errors.New("the brokers lack DescribeProducers (Kafka 2.8), so a retried batch can also be stored twice")
	}
	recent, _ := source.Client.ListOffsets(ctx, o.source.Leaders(), since.UnixMilli(), false) // each entry has its own error
	logs := logscan.OpenAll(ctx, source.Client, o.parts)
	defer logs.Close()
	boundary.Concurrently(o.parts, func(p route.Partition) {
		for _, one := range producers[p] {
			if one.LastSequence >= 0 && one.CoordinatorEpoch < 0 {
				add(p, one.ID, one.LastTimestamp)
			}
		}
		log, failed := logs.Log(p, false)
		from := max(recent[p].Offset, log.End-bypassOffsets)
		if mirrored := last.Topics[p.Topic].Offsets; int(p.Partition) < len(mirrored) {
			from = max(from, mirrored[p.Partition])
		}
		if failed == nil && recent[p].Offset >= 0 {
			failed = log.Each(ctx, from, log.End, func(b batch.Batch) (bool, error) {
				add(p, b.ProducerID(), b.MaxTimestamp())
				return true, nil
			})
		}
		mu.Lock()
		defer mu.Unlock()
		err = cmp.Or(err, failed, recent[p].Err)
	})
	return writes, err
}
