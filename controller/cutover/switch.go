package cutover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/controller/cutover/boundary"
	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// This file has the steps that move the clients of gateways (docs/adr/041-client-switch.md). The commit point is a write to the
// registry, at the end of the last step that does not commit. A plan can end early only after the registry has aborted its hold.

const (
	holdPoll    = 10 * time.Millisecond  // replaces Config.Poll while clients wait
	confirmWait = 250 * time.Millisecond // how long an attempt waits for the gateways before it reports them
	catchUpTime = time.Second            // the highest lag with which a hold begins
	// settleTime limits the waits that are not essential. It exceeds the default heartbeat intervals of both group protocols.
	settleTime = 7 * time.Second
)

func (p *Plan) movesClients() bool { return len(p.Gateways) > 0 }

// steps returns the steps of the options, with the changes for a plan that moves clients.
func (p *Plan) steps() []step {
	all := p.Options.steps()
	if !p.movesClients() {
		return all
	}
	at := func(name string) int { return slices.IndexFunc(all, func(s step) bool { return s.name == name }) }
	handOff := step{"handoff", "Make the group members release their partitions, and let open transactions finish", false, (*run).handOff}
	switch p.Kind {
	case Promote:
		all = slices.Replace(all, at("drain"), at("stop"),
			step{"ready", "Wait until the lag is low, and the gateways and the consumer groups are ready", false, (*run).awaitReady}, handOff,
			step{"drain", "Hold all requests, wait until {target} has every record, and sync the consumer groups", false, (*run).drainHeld})
	case Failover:
		all = slices.Insert(all, at("stop"), step{"hold", "Disconnect the clients of the gateways from {source}", false, (*run).disconnect})
	case Undo:
		all[0].do = (*run).seedHeld
		return slices.Concat([]step{handOff}, all, []step{{"switch", "Move the clients of the gateways to {source}", true, (*run).switchClients}})
	default:
		return nil
	}
	return slices.Insert(all, at("release")+1, step{"switch", "Move the clients of the gateways to {target}", true, (*run).switchClients})
}

// beforeSwitch reports whether a plan moves clients, and a step precedes all steps that commit.
func (p *Plan) beforeSwitch(position int) bool {
	return p.movesClients() && !slices.ContainsFunc(p.steps()[:position+1], func(s step) bool { return s.commits })
}

// blocks is like findings.blocks, but no topic advances alone before a switch.
func (a *attempt) blocks(p *Plan) bool {
	return a.findings.blocks(p) || p.beforeSwitch(a.position) && len(a.delayed(p)) > 0
}

// abortHold must succeed before a plan that has ended early is stored.
func (t *term) abortHold(ctx context.Context, old, next *storedPlan) error {
	if next.Outcome == "" || !slices.ContainsFunc(old.activeSteps(), old.beforeSwitch) {
		return nil
	}
	err := t.gateways.Abort(ctx, old.Generation, gateways.Abort{
		Plan:     old.ID,
		Reason:   "the cutover has ended early",
		TimedOut: next.Outcome == TimedOut,
	})
	if err == nil {
		var f findings
		t.awaitResumed(ctx, &f, clientswitch.PollTimeout)
		next.Warnings = append(slices.Clip(next.Warnings), f.list(&next.Plan, warns, warns)...)
	}
	return err
}

// awaitResumed adds the gateways that do not confirm the end of a hold in time.
func (t *term) awaitResumed(ctx context.Context, f *findings, timeout time.Duration) {
	for _, id := range t.gateways.Await(ctx, timeout, func(v *gateways.View) bool { return len(v.MayStillHold()) == 0 }).MayStillHold() {
		f.addSubject(rule{code: status.GatewayHolding}, status.ScopeResource, id, "")
	}
}

// aborted returns the end of a plan whose hold was aborted. It keeps the blockers of the last attempt.
func (p *storedPlan) aborted(position int, abort gateways.Abort) *storedPlan {
	next := p.clone()
	if abort.TimedOut {
		next.end(position, TimedOut, strings.TrimSuffix(abort.Reason+": "+p.Steps[position].Detail, ": "))
	} else {
		next.end(position, Failed, abort.Reason)
	}
	next.setStates(time.Now())
	return next
}

// sides returns the cluster that the clients of a plan leave, and the cluster to which they move.
func (t *term) sides(kind Kind) (from, to *boundary.Cluster) {
	if kind == Undo {
		return t.deps.Target, t.deps.Source
	}
	return t.deps.Source, t.deps.Target
}

// awaitReady does everything that may be slow before the clients are held.
func (r *run) awaitReady(ctx context.Context, a *attempt) error {
	if err := r.addNewTopics(ctx, a); err != nil {
		return err
	}
	o, err := r.observeCommitted(ctx, a)
	if err != nil {
		return err
	}
	a.findings = *checkPromote(o, &a.Plan)
	if o.source.Err != nil || o.target.Err != nil {
		return nil //nolint:nilerr // the findings have the cause
	}
	synced, err := r.syncNow(ctx, a.storedPlan)
	if err != nil {
		return err
	}
	a.checkGroups(synced, o, a.Kind, nil)
	a.omitRunningClients()
	a.findings = slices.DeleteFunc(a.findings, func(f finding) bool { return f.effect == warns }) // drainHeld has the final warnings
	facts := r.surveyClients(ctx, a, o, synced)
	if a.blocks(&a.Plan) {
		return nil
	}
	if r.open == nil {
		r.open = openTransactions(o)
	}
	transactional := ""
	for i := range a.Clients {
		transactional = cmp.Or(transactional, cmp.Or(a.Clients[i].TransactionalIDs...))
	}
	if err = r.deps.Target.Groups.CreateCoordinators(ctx, cmp.Or(facts.groups...), transactional); err != nil {
		return err
	}
	if facts.rebalancing != "" && time.Since(r.waiting[a.position].since) < settleTime {
		return fmt.Errorf("group %s is rebalancing", facts.rebalancing)
	}
	return r.checkLag(ctx, a)
}

// omitRunningClients removes the findings that running clients cause, and that a hold resolves.
func (f *findings) omitRunningClients() {
	f.omit(status.Lagging, status.GroupActive, status.GroupRepeatsRecords)
}

// checkLag adds the partitions that do not reach the current end of the source within catchUpTime. It also waits for the
// transactions in r.open, because one that its producer has abandoned would pause all clients until the hold times out.
func (r *run) checkLag(ctx context.Context, a *attempt) error {
	source := r.deps.Source.Describe(ctx, a.names(), r.cfg.ReadTimeout)
	for deadline := time.Now().Add(catchUpTime); ; backoff.Sleep(ctx, r.cfg.Poll) {
		last := time.Now().After(deadline)
		o, err := r.observeCommitted(ctx, a)
		if err = cmp.Or(err, source.Err); err != nil {
			return err
		}
		var behind findings
		for _, p := range o.parts {
			if first, open := r.open[p]; open && o.source.Of(p).LastStable == first {
				behind.addPartition(rule{code: status.OpenTransaction, effect: waits}, p, fmt.Sprintf("from offset %d", first))
			} else if o.checkpointOf(p).SourceOffset < source.Of(p).LastStable {
				behind.addPartition(rule{code: status.Lagging, effect: waits}, p, "")
			}
		}
		if len(behind) == 0 || last {
			a.findings = append(a.findings, behind...)
			return nil
		}
	}
}

func (r *run) hold(ctx context.Context, a *attempt, phase clientswitch.Phase, finishing []clientswitch.Producer) error {
	deadline := a.Deadline
	if a.Kind == Failover { // its first step may last until the plan's deadline
		deadline = time.Now().Add(gateways.HoldTimeout)
	}
	return r.gateways.Hold(ctx, a.Generation, clientswitch.Hold{
		Plan:      a.ID,
		Phase:     phase,
		Finishing: finishing,
		Forced:    a.Kind == Failover,
	}, deadline)
}

var errUnconfirmed = errors.New("the gateways have not confirmed the hold")

// confirmed returns a view in which all gateways have confirmed the plan's hold. If the hold is in one of the earlier phases, it
// first advances the hold to phase.
func (r *run) confirmed(ctx context.Context, a *attempt, phase clientswitch.Phase, earlier ...clientswitch.Phase) (*gateways.View, error) {
	if slices.Contains(earlier, r.gateways.View().Phase(a.ID)) {
		if err := r.hold(ctx, a, phase, nil); err != nil {
			return nil, err
		}
	}
	v := r.gateways.Await(ctx, confirmWait, func(v *gateways.View) bool { return len(v.Unconfirmed()) == 0 })
	for _, id := range v.Unconfirmed() {
		a.addSubject(rule{
			code:    status.GatewayUnresponsive,
			effect:  waits,
			summary: "gateways have not confirmed the hold",
			remedy:  "Check them with `causeway gateways list`.",
		}, status.ScopeResource, id, "")
	}
	if len(v.Unconfirmed()) > 0 || v.Phase(a.ID) == "" {
		return nil, errUnconfirmed
	}
	return v, nil
}

// handOff runs the phases HoldGroups and HoldTransactions.
func (r *run) handOff(ctx context.Context, a *attempt) error {
	from, _ := r.sides(a.Kind)
	v, err := r.confirmed(ctx, a, clientswitch.HoldGroups, "")
	if err != nil {
		return err
	}
	if v.Hold.Phase == clientswitch.HoldGroups {
		if err = r.awaitMembers(ctx, a, from); err != nil || a.blocks(&a.Plan) {
			return err
		}
		if v, err = r.confirmed(ctx, a, clientswitch.HoldTransactions, clientswitch.HoldGroups); err != nil {
			return err
		}
	}
	producers, err := from.Producers(ctx, a.names())
	if err != nil {
		return err
	}
	open := map[clientswitch.Producer]bool{}
	unfinished := rule{
		code:   status.OpenTransaction,
		effect: waits,
		remedy: "Let its producer commit or abort it, or restart the producer.",
	}
	for _, p := range slices.SortedFunc(maps.Keys(producers), route.Partition.Compare) {
		for _, one := range producers[p] {
			if one.InTransaction {
				open[clientswitch.Producer{ID: one.ID, Epoch: one.Epoch}] = true
				a.addPartition(unfinished, p, fmt.Sprintf("producer ID %d", one.ID))
			}
		}
	}
	_, reported := v.InHold()
	for _, one := range reported {
		open[one.Producer] = true
		a.add(unfinished, "transactional ID "+one.TransactionalID)
	}
	// A listed producer may begin another transaction, so only a confirmed empty list proves that none is open.
	if len(open)+len(v.Hold.Finishing) == 0 {
		return nil
	}
	finishing := slices.SortedFunc(maps.Keys(open), func(a, b clientswitch.Producer) int {
		return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Epoch, b.Epoch))
	})
	if !slices.Equal(finishing, v.Hold.Finishing) {
		err = r.hold(ctx, a, clientswitch.HoldTransactions, finishing)
	}
	return cmp.Or(err, errUnconfirmed)
}

// awaitMembers adds the group members that have not released their partitions. The coordinators know the members that a
// restarted gateway has not seen yet, and they no longer list the members that have expired.
func (r *run) awaitMembers(ctx context.Context, a *attempt, from *boundary.Cluster) error {
	v := r.gateways.Await(ctx, r.cfg.Poll, func(v *gateways.View) bool {
		reported, _ := v.InHold()
		return len(unreleased(reported, nil)) == 0
	})
	reported, _ := v.InHold()
	described, _, err := from.Members(ctx, groupsInUse(append(v.Clients(), clientswitch.Client{Members: reported}), r.lastSync(), a.active))
	for _, m := range unreleased(reported, described) {
		a.addSubject(rule{
			code:       status.GroupActive,
			effect:     waits,
			acceptable: time.Since(r.waiting[a.position].since) > settleTime,
			summary:    "group members have not released their partitions",
			remedy:     "Check that they use a gateway, and that they poll.",
		}, status.ScopeGroup, m.Group, "member "+m.ID)
	}
	return err
}

// holdAll returns a view in which all gateways hold all requests. It requests new surveys, except in a failover, where
// the connection test of the source would take seconds.
func (r *run) holdAll(ctx context.Context, a *attempt) (*gateways.View, error) {
	v, err := r.confirmed(ctx, a, clientswitch.HoldAll, "", clientswitch.HoldTransactions)
	if err == nil && a.Kind != Failover && !r.surveyed {
		r.surveyed = true
		r.gateways.RequestSurvey()
	}
	return v, err
}

// drainHeld drains the mirror and syncs the groups under HoldAll, and commits the switch.
func (r *run) drainHeld(ctx context.Context, a *attempt) error {
	v, err := r.holdAll(ctx, a)
	if err == nil {
		err = r.addNewTopics(ctx, a)
	}
	if err != nil {
		return err
	}
	o, err := r.observeCommitted(ctx, a)
	if err != nil {
		return err
	}
	a.findings = *checkPromote(o, &a.Plan)
	defer func() {
		for i := range a.findings {
			if a.findings[i].code == status.Lagging { // the catalogue recommends a longer timeout
				a.findings[i].remedy = "A hold has a fixed time limit, so retry when the mirror has less load."
			}
		}
	}()
	if err = r.checkLogEnds(ctx, a, o); err != nil || a.blocks(&a.Plan) {
		return err
	}
	var producers map[route.Partition][]wire.ActiveProducer
	var synced *groupsync.Status
	var reading errgroup.Group
	reading.Go(func() (err error) {
		producers, err = r.deps.Source.Producers(ctx, a.names())
		return err
	})
	reading.Go(func() (err error) {
		synced, err = r.syncStable(ctx, a, v)
		return err
	})
	if err = reading.Wait(); err != nil {
		return err
	}
	a.checkGroups(synced, o, a.Kind, nil)
	a.omit(status.GroupActive) // the released members
	a.addGroups(groupsIn(synced, o.selects, true))
	for _, g := range groupsIn(synced, o.selects, true) {
		if c, found := status.Find(g.ApplicationConditions(), status.OffsetMetadataDropped); found && !status.Ignored(r.deps.Ignored(), c) {
			a.addCondition(rule{}, &c)
		}
	}
	a.checkClients(r.readClients(ctx, a, o, synced))
	for name, topic := range o.topics {
		a.include(name, topic)
	}
	// The sequence numbers describe mirrored batches only if the logs have not grown in the meantime.
	if err = r.checkLogEnds(ctx, a, o); err != nil || a.blocks(&a.Plan) {
		return err
	}
	return r.gateways.Commit(ctx, v, nextSwitch(r.gateways.View(), o, &a.Plan, producers, time.Now()))
}

// syncStable syncs the groups, unless the marker of a transaction with offsets has not reached its group coordinator yet.
func (r *run) syncStable(ctx context.Context, a *attempt, v *gateways.View) (*groupsync.Status, error) {
	if err := r.deps.Source.Groups.CheckStable(ctx, groupsInUse(v.Clients(), r.lastSync(), a.active)); err != nil {
		return nil, err
	}
	return r.syncNow(ctx, a.storedPlan)
}

// lastSync returns the result of the latest round of group sync, or nil.
func (t *term) lastSync() (synced *groupsync.Status) {
	if t.deps.Groups != nil {
		synced, _ = t.deps.Groups.Status() // it fails only outside the term
	}
	return synced
}

// checkLogEnds checks that the source ends at the observed offsets, and has got no record during HoldAll. It reads the log end
// offsets, because a batch with acks=1 is acknowledged before the high watermark passes it.
func (r *run) checkLogEnds(ctx context.Context, a *attempt, o *observation) error {
	ends, err := r.deps.Source.Client.ListOffsets(ctx, o.source.Leaders(), wire.AtLogEnd, false)
	grown := map[route.Partition]logscan.Range{}
	for _, p := range o.parts {
		end := ends[p]
		log := o.source.Of(p)
		if err = cmp.Or(err, log.Err, end.Err); err != nil {
			return fmt.Errorf("read the log end offset of %s on %s: %w", p, a.Source, err)
		}
		if first, known := r.heldEnds[p]; !known {
			r.heldEnds[p] = end.Offset
		} else if log.End > first {
			grown[p] = logscan.Range{From: first, To: log.End}
		}
		if log.LastStable < log.End {
			a.addPartition(rule{code: status.OpenTransaction, effect: waits}, p, fmt.Sprintf("from offset %d", log.LastStable))
		} else if end.Offset != log.End {
			a.addPartition(rule{code: status.Lagging, effect: waits}, p, fmt.Sprintf("the log end offset is %d", end.Offset))
		}
	}
	first, err := logscan.FirstRecords(ctx, r.deps.Source.Client, grown) // a late transaction marker is harmless
	for _, p := range o.parts {
		if first[p].Found {
			a.addPartition(rule{code: status.GatewayBypassed, effect: fails}, p, fmt.Sprintf("offset %d was written during the hold", first[p].Offset))
		}
	}
	return err
}

// disconnect commits the switch of a failover.
func (r *run) disconnect(ctx context.Context, a *attempt) error {
	o, err := r.observeLogs(ctx, a.topics(), false)
	if err != nil {
		return err
	}
	a.checkClients(r.readClients(ctx, a, o, nil))
	if a.blocks(&a.Plan) {
		return nil
	}
	v, err := r.holdAll(ctx, a)
	if err != nil {
		return err
	}
	return r.gateways.Commit(ctx, v, nil)
}

// seedHeld is seedOwn under HoldAll. It commits the switch of an undo.
func (r *run) seedHeld(ctx context.Context, a *attempt) error {
	v, err := r.holdAll(ctx, a)
	if err != nil {
		return err
	}
	o, err := r.observePromoted(ctx, a)
	if err != nil {
		return err
	}
	ends, _ := r.deps.Target.Client.ListOffsets(ctx, o.target.Leaders(), wire.AtLogEnd, false) // each entry has its own error
	for p, end := range ends {
		if end.Err != nil || end.Offset != o.target.Of(p).End { // checkUndo would not see an acknowledged batch with acks=1
			return fmt.Errorf("waiting until partition %s is replicated on %s", p, a.Target)
		}
	}
	a.checkClients(r.readClients(ctx, a, o, nil))
	if err = r.seedOwn(ctx, a); err != nil || a.blocks(&a.Plan) {
		return err
	}
	return r.gateways.Commit(ctx, v, nextSwitch(v, o, &a.Plan, nil, time.Now()))
}

// resumeCommitted replaces a step whose switch is committed, but whose result was not stored.
func (r *run) resumeCommitted(ctx context.Context, a *attempt) error {
	if a.Kind == Undo {
		promoted := maps.Clone(r.state.Load().promoted)
		maps.DeleteFunc(promoted, func(name string, _ *promotion) bool { return !a.active(name) })
		a.setPartitions(promoted)
		return nil
	}
	if a.Kind == Promote {
		a.addGroups(groupsIn(r.lastSync(), a.active, false))
	}
	return r.addNewTopics(ctx, a)
}

// switchClients ends the hold with the next generation, and completes the report.
func (r *run) switchClients(ctx context.Context, a *attempt) error {
	if r.gateways.View().Generation == a.Generation {
		// One offline partition must not hold all clients for hours. After a drain, its worker has nothing left to write.
		optional := a.Kind == Promote || slices.Contains(a.Accept, status.TargetPartitionOffline)
		if len(a.topics()) < len(a.Progress) && (!optional || time.Since(r.waiting[a.position].since) < settleTime) {
			return errors.New("waiting for the other topics, because the clients move with all topics")
		}
		if err := r.move(ctx, a); err != nil {
			return err
		}
		from, to := r.sides(a.Kind)
		r.deps.Events.EmitStored(events.Event{
			Type:     events.ClientsSwitched,
			Severity: events.Info,
			Reason:   "cutover " + a.ID,
			Message:  fmt.Sprintf("the gateways %s move their clients from %s to %s", strings.Join(a.Gateways, ", "), from.Name, to.Name),
		})
	}
	r.awaitResumed(ctx, &a.findings, r.cfg.StopTimeout)
	if a.Kind == Undo {
		return nil
	}
	o, err := r.observeLogs(ctx, a.topics(), false)
	if err != nil {
		return err
	}
	return r.reportOffsets(ctx, a, o)
}

func (r *run) move(ctx context.Context, a *attempt) error {
	v := r.gateways.View()
	return r.gateways.Move(ctx, v, func() (*gateways.Switch, error) {
		topics := map[string]Topic{}
		for name, one := range r.state.Load().promoted {
			topics[name] = Topic{Target: one.Target, Partitions: int32(len(one.Partitions))}
		}
		if a.Kind == Undo {
			topics = maps.Clone(*r.watch.mirrored.Load())
		}
		o, err := r.observeLogs(ctx, topics, false)
		if err != nil {
			return nil, err
		}
		return nextSwitch(v, o, &a.Plan, nil, time.Now()), o.target.Err
	})
}

// moveWithoutGateways stores the active cluster after a plan without gateways, for the gateways that start later.
func (r *run) moveWithoutGateways(ctx context.Context, a *attempt) error {
	v := r.gateways.View()
	if a.movesClients() || len(v.Instances) > 0 || !v.Owned() || v.Moved() != (a.Kind == Undo) {
		return nil
	}
	_, err := r.topics(ctx)
	if s := r.state.Load(); err != nil || a.Kind == Undo && len(s.unsettled()) > 0 || a.Kind != Undo && !r.mirrorsNothing(s) {
		return err
	}
	return r.move(ctx, a)
}

// nextSwitch describes the observed topics for the next generation. producers is the state of the drained source, or nil.
func nextSwitch(v *gateways.View, o *observation, plan *Plan, producers map[route.Partition][]wire.ActiveProducer, now time.Time) *gateways.Switch {
	next := &gateways.Switch{Topics: map[string]clientswitch.MovedTopic{}}
	previous := cmp.Or(v.Switch, &gateways.Switch{})
	listed := producerIDs(v.Clients())
	complete := now.Sub(v.ObservedSince()) > clientswitch.ClientMemory
	running := func(one wire.ActiveProducer) bool { // a broker remembers every short-lived producer for a day
		return listed[one.ID] || !complete || now.Sub(time.UnixMilli(one.LastTimestamp)) < clientswitch.RetryWindow
	}
	undone := map[route.Partition]route.Offset{} // a consumer that has passed a fence marker must not skip a stranded record
	for i := range plan.Partitions {
		undone[plan.Partitions[i].source()] = plan.Partitions[i].SourceOffset
	}
	for _, p := range o.parts {
		if o.topics[p.Topic].Target != p.Topic {
			continue
		}
		c := o.checkpointOf(p)
		topic := next.Topics[p.Topic]
		before := previous.Topics[p.Topic]
		from := cmp.Or(o.source.Topics[p.Topic].ID, c.SourceTopicID)
		to := o.target.Topics[p.Topic].ID
		end := route.NoOffset
		if offset, known := undone[p]; plan.Kind == Undo {
			from, to = to, from
			if known {
				end = offset
			}
		} else if log := o.target.Of(p); log.Err == nil {
			end = log.End
		}
		if before.ID.Differs(from) { // the topic was recreated, and the clients know its real ID
			before = clientswitch.MovedTopic{}
		}
		topic.PublicID = cmp.Or(topic.PublicID, before.PublicID, from)
		topic.ID = cmp.Or(topic.ID, to)
		topic.Offsets = append(topic.Offsets, end)
		if now.Sub(v.SwitchedAt) >= clientswitch.RetryWindow {
			before.Sequences = nil
		}
		if active, known := producers[p]; known || plan.Kind == Undo {
			topic.Sequences = append(topic.Sequences, lastSequences(p.Partition, v.Generation, active, before.Sequences, running)...)
		}
		next.Topics[p.Topic] = topic
		if c.ProducerID >= 0 && plan.Kind != Undo && !slices.Contains(next.MirrorIDs, c.ProducerID) {
			next.MirrorIDs = append(next.MirrorIDs, c.ProducerID)
		}
	}
	return next
}

// lastSequences returns the sequence numbers of a partition's running producers. A producer that has not written in this
// generation keeps its entry, because it may still retry a batch from before the previous switch.
func lastSequences(partition, generation int32, active []wire.ActiveProducer, previous []clientswitch.Sequence,
	running func(wire.ActiveProducer) bool,
) (all []clientswitch.Sequence) {
	written := map[int64]bool{}
	for _, one := range active {
		known := clientswitch.Producer{ID: clientswitch.MapProducerID(one.ID, generation), Epoch: one.Epoch}
		written[known.ID] = true
		if running(one) && one.LastSequence >= 0 {
			all = append(all, clientswitch.Sequence{Producer: known, Partition: partition, Last: one.LastSequence})
		}
	}
	for _, s := range previous {
		if s.Partition == partition && !written[s.ID] {
			all = append(all, s)
		}
	}
	return all
}
