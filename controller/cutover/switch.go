package cutover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/cutover/check"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// A client switch is a promote or a failover that also moves the running clients of the route's gateways
// (docs/adr/041-client-switch.md). It is a two-phase commit. The gateways first pause their clients, which is called
// the hold; gateways.Registry.Hold explains its phases. The commit point is one write to the registry, which is the
// part of the route's state that lists the gateways and their hold.
//
// Before that write, a timeout, a blocker or a cancellation aborts the hold, and the clients continue on their old
// cluster. After it, the clients wait until a leader has finished the plan. The hold is stored with its deadline, so
// the next leader continues it, or aborts it if it is overdue. If a leader dies between the commit and the next write of
// the plan, the next leader runs procedure.AfterCommit in place of the step. That function only updates the plan.
//
// The generation is the number of switches so far. A survey is a gateway's list of its clients. The steps that this file
// does not define are in the file of the procedure without gateways.

// promoteWithSwitch moves the clients without losing or repeating a record.
func (s *steps) promoteWithSwitch() *procedure {
	return &procedure{
		Steps: []step{
			// Checks the clients, and waits for low lag and for the target's coordinators, so that the hold is short. The
			// clients still run, and notice nothing if the leader dies.
			beforeSwitch(s.readyWaiter.readyStep()),
			// Group members release their partitions, and open transactions finish. If the leader dies, the next one
			// continues in the stored phase. A gateway that loses contact resumes by itself, and the plan then fails.
			beforeSwitch(s.holder.handOffStep()),
			// Holds all requests, drains the mirror, syncs the groups, and COMMITS the switch. A gateway that has confirmed
			// this phase waits for a leader. If the leader dies before the commit, the next one repeats the step or aborts.
			// If it dies after the commit, the next one only runs AfterCommit.
			beforeSwitch(s.holder.drainHeldStep()),

			// As in promote: stores the promotions, fences the workers, and grants the ACLs. The clients still wait, so the
			// logs are compared later. The next leader repeats the step, and keeps what was stored.
			s.stopper.stopStep(),
			s.fencer.recordStep(s.fencer.recordOffsets),
			s.releaser.releaseStep(),

			// Directs the gateways to the target. The next leader sees the new generation, and only completes the report.
			// It also emits the event of the switch, which can therefore be repeated. The step waits at most settleTime
			// for a topic that is still at an earlier step. Such a topic gets its fence and its ACLs after the switch.
			s.switcher.switchStep(),
		},
		Observe: s.drainer.observeForPromote,
		Preflight: []stepFunc{
			s.routeChecker.checkOtherGateways,
			s.limitChecker.checkPromoteLimits,
			s.transactions.previewTransactions,
		},
		CheckRoutes: s.routeChecker.checkWayBack,
		Move:        gateways.Move{Drained: true},
		AfterCommit: s.holder.reportCommittedDrain,
		Texts:       []status.Procedure{status.InPromote},
		Next:        (*advice).afterPromotion,
	}
}

// promoteAndReverseWithSwitch also makes the source the standby.
func (s *steps) promoteAndReverseWithSwitch() *procedure {
	return &procedure{
		Steps: []step{
			// Starts the opposite direction without topics, while the clients still run.
			beforeSwitch(s.starter.prepareStep()),

			// The steps of promoteWithSwitch.
			beforeSwitch(s.readyWaiter.readyStep()),
			beforeSwitch(s.holder.handOffStep()),
			beforeSwitch(s.holder.drainHeldStep()),
			s.stopper.stopStep(),
			s.fencer.recordStep(s.fencer.recordOffsets),
			s.releaser.releaseStep(),
			s.switcher.switchStep(),

			// The last steps of failback. The clients run on the target, and do not depend on the leader any more.
			s.reverser.reverseOffsetsStep(),
			s.starter.startOppositeStep(),
		},
		Observe: s.drainer.observeForPromote,
		Preflight: []stepFunc{
			s.routeChecker.checkOtherGateways,
			s.limitChecker.checkPromoteLimits,
			s.transactions.previewTransactions,
		},
		CheckRoutes: s.routeChecker.checkOpposite,
		Move:        gateways.Move{Drained: true},
		AfterCommit: s.holder.reportCommittedDrain,
		Reverses:    true,
		Texts:       []status.Procedure{status.InReverse, status.InPromote},
		Next:        (*advice).afterReverse,
	}
}

// failoverWithSwitch moves the clients without a hand-off, because their coordinators are lost.
func (s *steps) failoverWithSwitch() *procedure {
	return &procedure{
		Steps: []step{
			// As in failover. The gateways hold nothing yet, and the next leader repeats the step.
			beforeSwitch(s.flusher.flushStep()),
			beforeSwitch(s.flusher.lastKnownGroupsStep()),
			// Holds all requests, so that no client writes to a source that returns, and COMMITS the switch. If the leader
			// dies before the commit, the next one repeats the step or aborts. After the commit, it only runs AfterCommit.
			beforeSwitch(s.holder.disconnectStep()),

			// As in failover, while the clients wait. The next leader repeats the step, and keeps what was stored.
			s.stopper.stopStep(),
			s.fencer.recordStep(s.fencer.recordOffsets),
			s.releaser.releaseStoredStep(),

			// Directs the gateways to the target. The next leader sees the new generation, and only completes the report.
			// The step waits for all topics, unless the operator has accepted target_partition_offline.
			s.switcher.switchStep(),
		},
		Observe:     s.flusher.observeForFailover,
		Preflight:   []stepFunc{s.routeChecker.checkOtherGateways, s.limitChecker.checkFailoverLimits},
		CheckRoutes: s.routeChecker.checkOtherFailovers,
		Move:        gateways.Move{Forced: true},
		AfterCommit: s.selector.addNewTopics,
		Texts:       []status.Procedure{status.InFailover},
		Next:        (*advice).afterFailover,
	}
}

// beforeSwitch returns a step in which the switch can still be aborted. No topic passes it alone, because a gateway
// moves with all topics.
func beforeSwitch(s step) step {
	s.BeforeSwitch = true
	s.IfStopped = NothingChanged + ", and the clients of the gateways stay on their cluster" + s.IfStopped
	return s
}

// withoutDrain is appended to the failure reason of a switch that could not drain. A client can cause lag forever, with
// records or with new topics, and --accept has no risk for lag.
const withoutDrain = "; if the mirror cannot catch up, `causeway failover --to TARGET --accept source_reachable " +
	"--route ROUTE` moves them without the records that are not mirrored"

const (
	confirmWait = 250 * time.Millisecond // how long an attempt waits for the gateways before it reports them
	catchUpTime = time.Second            // the highest lag with which a hold begins
	// rebalanceTime is how long a switch waits for groups that rebalance. It exceeds the default heartbeat interval of the
	// classic protocol.
	rebalanceTime = 4 * time.Second
	// settleTime limits the other waits that are not essential.
	settleTime = 7 * time.Second
)

// readyWaiter has the step "ready".
type readyWaiter struct {
	poll     time.Duration
	target   *boundary.Cluster
	groups   groupSync
	observer *observe.Observer

	selector         topicSelector
	limitChecker     limitChecker
	companionChecker companionChecker
	clients          clientChecker
	transactions     transactionEnder
}

func (w *readyWaiter) readyStep() step {
	return step{
		Name:        "ready",
		Description: "Wait until the lag is low, and the gateways and the consumer groups are ready",
		IfStopped:   withoutDrain,
		Observe:     w.observeRunning,
		Checks: []stepFunc{
			pure(check.Mirroring),
			w.companionChecker.checkCompanion,
			pure(check.RunningGroups),
			checkDiscovered,
			w.clients.checkClientsAndBypass,
			w.transactions.checkCoordinators,
			w.limitChecker.recheckBlockingLimits,
			w.transactions.recheckTransactions,
		},
		Do: w.awaitReady,
	}
}

// observeRunning leaves the topics that were created in the last seconds to the step "drain". A client that creates
// topics all the time would otherwise keep the switch waiting, and only the hold stops such a client.
func (w *readyWaiter) observeRunning(ctx context.Context, try *attempt) (*observe.Observation, error) {
	awaited := try.topics()
	if err := w.selector.addNewTopics(ctx, try); err != nil {
		return nil, err
	}
	for name, topic := range try.topics() {
		seen := cmp.Or(try.memory.firstSeen[name], time.Now())
		try.memory.firstSeen[name] = seen
		if time.Since(seen) >= settleTime {
			awaited[name] = topic
		}
	}

	observed, err := w.observer.Committed(ctx, awaited, observe.BothClusters)
	if err != nil || observed.Source.Err != nil || observed.Target.Err != nil {
		return observed, err
	}
	synced, err := w.groups.sync(ctx, groupsync.Request{})
	return observed.WithGroups(synced), err
}

// recheckBlockingLimits is like recheckLimits, but leaves the warnings to the step "drain", which has the last commits.
func (c *limitChecker) recheckBlockingLimits(_ context.Context, try *attempt) error {
	if try.started() {
		try.add(c.limits(try, try.undelayed()).Obstacles(try.policy))
	}
	return nil
}

// clientChecker finds what a switch would do to the clients of the gateways.
type clientChecker struct {
	registry  *gateways.Registry
	inspector *gateways.Inspector
}

// checkClientsAndBypass checks the clients with new surveys, and searches the source for clients without a gateway.
func (c *clientChecker) checkClientsAndBypass(ctx context.Context, try *attempt) error {
	// The writes are read before the surveys, which then list every producer that has used a gateway for them.
	writes, producers, err := c.inspector.RecentWrites(ctx, try.undelayed())
	if err != nil {
		unproven := finding.Of(status.GatewayBypassed).In(status.CaseUnproven)
		try.found.Add(unproven, "the producers cannot all be listed: "+err.Error())
	}
	if !try.started() { // the step "drain" has the final warning
		c.checkSequences(try, producers)
	}
	c.registry.RequestSurvey()
	c.inspectClients(ctx, try)
	try.add(gateways.CheckBypass(try.clients, writes))
	return nil
}

// checkSequences warns of the topics whose sequence numbers would not all fit into the switch. It must precede
// inspectClients, because the outcomes of their producers depend on it.
func (c *clientChecker) checkSequences(try *attempt, producers map[route.Partition][]wire.ActiveProducer) {
	input := gateways.SwitchInput{Producers: producers, Now: time.Now()}
	try.add(gateways.LimitSequences(gateways.NextSwitch(c.registry.View(), try.undelayed(), input)))
}

// checkClients checks the clients. A running plan uses the surveys that it has requested last.
func (c *clientChecker) checkClients(ctx context.Context, try *attempt) error {
	if !try.started() {
		c.registry.RequestSurvey()
	}
	c.inspectClients(ctx, try)
	return nil
}

// inspectClients adds the blockers of a switch, and sets Report.Clients.
func (c *clientChecker) inspectClients(ctx context.Context, try *attempt) {
	if !try.procedure.Move.Forced {
		try.background.Wait() // the refresh of the inventory finds the ACLs that the cutover will grant
	}
	effects := map[string]groupsync.Effect{}
	for _, group := range try.data.Groups {
		effects[group.Group] = group.Effect
	}
	crowded := map[string]bool{}
	for _, item := range try.found {
		if item.Code == status.TooManyProducers {
			crowded[item.Subject] = true
		}
	}
	try.clients = c.inspector.Clients(ctx, try.undelayed(), gateways.Cutover{
		Move:             try.procedure.Move,
		Target:           try.data.Target,
		Policy:           try.policy,
		Moves:            try.Plan.Active,
		Effects:          effects,
		GroupsUnknown:    !try.data.knowsGroups(),
		TooManyProducers: crowded,
		Started:          try.started(),
		Predicted:        try.data.Clients,
	})
	found, moves := gateways.CheckSwitch(try.clients)
	try.add(found)
	try.data.Clients = moves
}

// awaitReady waits for everything that would make the hold longer. A broker creates its internal topics at the first
// FindCoordinator request, which would otherwise come from a client that has just moved.
func (w *readyWaiter) awaitReady(ctx context.Context, try *attempt) error {
	if known := &try.memory.transactions; known.first == nil {
		known.first = try.observed.Source
	}
	transactional := ""
	for _, client := range try.data.Clients {
		transactional = cmp.Or(transactional, cmp.Or(client.TransactionalIDs...))
	}
	if err := w.target.Groups.CreateCoordinators(ctx, cmp.Or(try.clients.Groups...), transactional); err != nil {
		return err
	}

	lagging, err := w.awaitLowLag(ctx, try)
	if err != nil {
		return err
	}
	if try.accepts(status.OpenTransaction) && lagging.Has(status.OpenTransaction) {
		if err = w.transactions.abortStalled(ctx, try); err != nil {
			return err
		}
		if lagging, err = w.awaitLowLag(ctx, try); err != nil {
			return err
		}
	}
	try.add(lagging)
	reportAborted(try)

	// A group member cannot commit in every phase of a rebalance. The wait is shorter if the operator has accepted that
	// the group repeats records.
	limit := rebalanceTime
	if try.accepts(status.GroupKeepsPartitions) {
		limit = catchUpTime
	}
	if group := try.clients.Rebalancing; group != "" && time.Since(try.Since) < limit {
		return fmt.Errorf("group %s is rebalancing", group)
	}
	return nil
}

// awaitLowLag returns the partitions that do not reach the current end of the source within catchUpTime. It also waits for
// the transactions that were open at first, because an abandoned one would pause all clients until the hold times out.
func (w *readyWaiter) awaitLowLag(ctx context.Context, try *attempt) (finding.Set, error) {
	source := w.observer.Source(ctx, try.Names()...)
	if source.Err != nil {
		return nil, source.Err
	}
	deadline := time.Now().Add(max(catchUpTime, transactionGrace))
	for {
		last := time.Now().After(deadline)
		observed, err := w.observer.Committed(ctx, try.observed.Topics, observe.BothClusters)
		if err != nil {
			return nil, err
		}
		lagging := check.CaughtUp(observed, source, try.memory.transactions.first, openTransaction(try))
		if len(lagging) == 0 || last {
			return lagging, nil
		}
		backoff.Sleep(ctx, w.poll)
	}
}

// holder has the steps that pause the clients of the gateways, up to the commit of the switch.
type holder struct {
	poll     time.Duration
	source   *boundary.Cluster
	groups   groupSync
	registry *gateways.Registry

	reader           topicReader
	selector         topicSelector
	limitChecker     limitChecker
	companionChecker companionChecker
	clients          clientChecker
	transactions     transactionEnder
}

func (h *holder) handOffStep() step {
	return step{
		Name:        "handoff",
		Description: "Make the group members release their partitions, and let open transactions finish",
		Texts:       []status.Procedure{status.InHold},
		Do:          h.handOff,
	}
}

// handOff runs the phases HoldGroups and HoldTransactions.
func (h *holder) handOff(ctx context.Context, try *attempt) error {
	if phase := h.registry.View().Phase(try.Plan.ID); phase == "" || phase == clientswitch.HoldGroups {
		if _, err := advanceHold(ctx, h.registry, try, clientswitch.HoldGroups, ""); err != nil {
			return err
		}
		try.memory.unreleased = h.awaitMembers(ctx, try)
	}
	try.found = append(try.found, try.memory.unreleased...)
	if try.blocked() {
		return nil
	}
	return h.transactions.finishTransactions(ctx, try)
}

// awaitMembers lists the group members that have not released their partitions. The coordinators know the members that
// a restarted gateway has not seen yet, and they no longer list the members that have expired.
func (h *holder) awaitMembers(ctx context.Context, try *attempt) finding.Set {
	view := h.registry.Await(ctx, h.poll, func(v *gateways.View) bool {
		reported, _ := v.InHold()
		return len(gateways.Unreleased(reported, nil)) == 0
	})
	reported, _ := view.InHold()
	clients := append(view.Clients(), clientswitch.Client{Members: reported})
	described, _, err := h.source.Members(ctx, gateways.GroupsInUse(clients, h.groups.last(), try.Plan.Active))
	return gateways.CheckReleased(view, described, err, time.Since(try.Since))
}

func hold(
	ctx context.Context, registry *gateways.Registry, try *attempt, phase clientswitch.Phase, finishing []clientswitch.Producer,
) error {
	next := clientswitch.Hold{Plan: try.Plan.ID, Phase: phase, Finishing: finishing, Forced: try.procedure.Move.Forced}
	next.MayExcludeLate = try.data.timeoutPolicy().MayExcludeLate
	deadline := try.Plan.Deadline
	if next.Forced { // the first step of a failover may last until the plan's deadline
		deadline = time.Now().Add(gateways.HoldTimeout)
	}
	if registry.View().Phase(try.Plan.ID) == "" {
		try.memory.pausedAt = time.Now()
	}
	return registry.Hold(ctx, try.data.Generation, next, deadline)
}

var errUnconfirmed = errors.New("the gateways have not confirmed that they have paused their clients")

// advanceHold returns a view in which all gateways have confirmed the plan's hold. If the hold is in one of the earlier
// phases, it first advances the hold to phase.
func advanceHold(
	ctx context.Context, registry *gateways.Registry, try *attempt, phase clientswitch.Phase, earlier ...clientswitch.Phase,
) (*gateways.View, error) {
	if slices.Contains(earlier, registry.View().Phase(try.Plan.ID)) {
		if err := hold(ctx, registry, try, phase, nil); err != nil {
			return nil, err
		}
	}
	view, unconfirmed, err := gateways.AwaitConfirmed(ctx, registry, confirmWait)
	if err != nil {
		return nil, err
	}
	try.found = append(try.found, unconfirmed...)
	if len(unconfirmed) > 0 || view.Phase(try.Plan.ID) == "" {
		return nil, errUnconfirmed
	}
	return view, nil
}

// holdAll sets attempt.held when all gateways hold all requests. It requests new surveys, except in a forced move,
// where the connection test of the source would take seconds.
func holdAll(ctx context.Context, registry *gateways.Registry, try *attempt) (err error) {
	try.held, err = advanceHold(ctx, registry, try, clientswitch.HoldAll, "", clientswitch.HoldTransactions)
	if err != nil {
		return err
	}
	if !try.memory.heldAt.IsZero() {
		return nil
	}
	try.memory.heldAt = time.Now()
	if !try.procedure.Move.Forced {
		registry.RequestSurvey()
	}
	return nil
}

func (h *holder) drainHeldStep() step {
	return step{
		Name:        "drain",
		Description: "Pause the clients, wait until {target} has every record, and sync the consumer groups",
		Texts:       []status.Procedure{status.InHold, status.InPromote},
		IfStopped:   withoutDrain,
		Observe:     h.holdAndObserve,
		Rechecks:    []stepFunc{pure(check.Drained), h.transactions.abortHeld, h.checkLogEnds},
		Do:          h.commitDrained,
		Preview:     reportGroups,
	}
}

func (h *holder) holdAndObserve(ctx context.Context, try *attempt) (*observe.Observation, error) {
	if err := holdAll(ctx, h.registry, try); err != nil {
		return nil, err
	}
	if err := h.selector.addNewTopics(ctx, try); err != nil {
		return nil, err
	}
	observed, err := h.reader.observeCommitted(ctx, try)
	if err != nil || !try.accepts(status.GatewayBypassed) {
		return observed, err
	}
	return try.memory.held.withoutBypass(observed), nil
}

// commitDrained syncs the groups of a drained source, and commits the switch.
func (h *holder) commitDrained(ctx context.Context, try *attempt) error {
	// The offsets of a committed transaction are also pending until its marker arrives, so the switch first waits.
	leavesPending := try.accepts(status.OpenTransaction) && time.Since(try.memory.heldAt) >= transactionGrace

	input := gateways.SwitchInput{Drained: true}
	var synced *groupsync.Status
	var transactions []groups.Transaction
	var incomplete finding.Set
	var reading errgroup.Group
	reading.Go(func() error { // a slow coordinator can open a transaction after the phase HoldTransactions
		transactions, incomplete = listTransactions(ctx, h.source, try.Names())
		return nil
	})
	reading.Go(func() (err error) {
		input.Producers, err = h.source.Producers(ctx, try.Names())
		return err
	})
	reading.Go(func() (err error) {
		synced, err = h.groups.sync(ctx, groupsync.Request{})
		return err
	})
	if err := reading.Wait(); err != nil {
		return err
	}

	try.add(incomplete)
	awaitMarkers(try, transactions)
	try.observed = try.observed.WithGroups(synced)
	try.add(check.ReleasedGroups(try.observed, leavesPending))
	if err := reportGroups(ctx, try); err != nil {
		return err
	}
	if err := h.companionChecker.checkCompanion(ctx, try); err != nil {
		return err
	}
	h.clients.checkSequences(try, input.Producers)
	h.clients.inspectClients(ctx, try)
	try.add(h.limitChecker.limits(try, try.observed).In(status.CaseTooLate))

	// The sequence numbers describe mirrored batches only if the logs have not grown in the meantime.
	if err := h.checkLogEnds(ctx, try); err != nil || try.blocked() {
		return err
	}
	input.Now = time.Now()
	try.memory.held.restoreProducers(input.Producers)
	next := gateways.NextSwitch(h.registry.View(), try.observed, input)
	try.add(gateways.LimitSequences(next))
	return h.registry.Commit(ctx, try.held, next)
}

func (h *holder) reportCommittedDrain(ctx context.Context, try *attempt) error {
	try.addGroups(h.groups.last(), try.Plan.Active)
	return h.selector.addNewTopics(ctx, try)
}

func (h *holder) disconnectStep() step {
	return step{
		Name:        "hold",
		Description: "Disconnect the clients of the gateways from {source}",
		Observe:     h.reader.observeTarget,
		Checks:      []stepFunc{h.clients.checkClients},
		Do:          h.disconnect,
	}
}

// disconnect commits the switch without its offsets, which are known only after the fence.
func (h *holder) disconnect(ctx context.Context, try *attempt) error {
	if err := holdAll(ctx, h.registry, try); err != nil {
		return err
	}
	return h.registry.Commit(ctx, try.held, nil)
}

// switcher has the step "switch".
type switcher struct {
	stopTimeout time.Duration
	events      *events.Log
	source      *boundary.Cluster
	target      *boundary.Cluster
	registry    *gateways.Registry

	reader topicReader
	fencer fencer
	mover  gatewayMover
}

func (s *switcher) switchStep() step {
	return step{
		Name:        "switch",
		Description: "Move the clients of the gateways to {target}",
		Commits:     true,
		Do:          s.switchAndReport,
	}
}

func (s *switcher) switchAndReport(ctx context.Context, try *attempt) error {
	if err := s.switchClients(ctx, try); err != nil {
		return err
	}
	observed, err := s.reader.observeTarget(ctx, try)
	if err != nil {
		return err
	}
	return s.fencer.reportOffsets(ctx, try, observed)
}

// switchClients ends the hold with the next generation.
func (s *switcher) switchClients(ctx context.Context, try *attempt) error {
	if s.registry.View().Generation == try.data.Generation {
		// One offline partition must not hold all clients for hours. After a drain, its worker has nothing left to write.
		optional := try.procedure.Move.Drained || try.accepts(status.TargetPartitionOffline)
		complete := len(try.Names()) == len(try.Plan.Topics)
		if !complete && (!optional || time.Since(try.Since) < settleTime) {
			return errors.New("waiting for the other topics, because the clients move with all topics")
		}
		if err := s.mover.moveGateways(ctx, try); err != nil {
			return err
		}
	}

	view := s.registry.View()
	try.data.ExcludedGateways = view.Excluded
	try.add(gateways.CheckExcluded(view))
	try.add(gateways.CheckMissing(view, try.data.Generation))
	if !try.memory.announced {
		try.memory.announced = true
		s.announceSwitch(try)
	}
	try.add(try.data.timeoutPolicy().AwaitResumed(ctx, s.registry, s.stopTimeout))
	if try.data.ClientsPausedSeconds == 0 {
		try.data.ClientsPausedSeconds = try.memory.pausedSeconds()
	}
	_ = s.events.Flush(ctx) // before the step is stored; after an error, the next flush retries
	return nil
}

// pausedSeconds returns Plan.ClientsPausedSeconds for a pause that ends now. It does not compare the clocks of two leaders.
func (m *memory) pausedSeconds() float64 {
	if m.pausedAt.IsZero() {
		return -1
	}
	return max(time.Since(m.pausedAt).Round(time.Millisecond), time.Millisecond).Seconds()
}

func (s *switcher) announceSwitch(try *attempt) {
	message := fmt.Sprintf("the gateways %s move their clients from %s to %s",
		human.FirstNames(try.data.Gateways), s.source.Name, s.target.Name)
	if omitted := try.data.omittedGateways(); len(omitted) > 0 {
		message += "; the cutover has not waited for " + human.FirstNames(omitted)
	}
	s.events.EmitStored(events.Event{
		Type:     events.ClientsSwitched,
		Severity: events.Info,
		Reason:   "cutover " + try.Plan.ID,
		Message:  message,
	})
}

// gatewayMover stores the cluster to which the gateways forward.
type gatewayMover struct {
	own      direction
	observer *observe.Observer
	records  *topicstate.Store
	registry *gateways.Registry
}

func (m *gatewayMover) moveGateways(ctx context.Context, try *attempt) error {
	view := m.registry.View()
	return m.registry.Move(ctx, view, func() (_ *gateways.Switch, err error) {
		topics := map[string]observe.Topic{} // all that are active on the new cluster
		for name, record := range m.records.Table().Promoted {
			topics[name] = observe.TopicOf(record)
		}
		if try.procedure.Move.Back {
			if topics, err = m.observer.Topics(ctx); err != nil {
				return nil, err
			}
		}
		observed, err := m.observer.Logs(ctx, topics, observe.TargetOnly)
		if err != nil {
			return nil, err
		}
		return nextSwitch(view, observed, try), observed.Target.Err
	})
}

// nextSwitch describes a switch without sequence numbers.
func nextSwitch(view *gateways.View, observed *observe.Observation, try *attempt) *gateways.Switch {
	starts := map[route.Partition]route.Offset{}
	for _, p := range try.data.Partitions {
		starts[p.source()] = p.SourceOffset
	}
	move := try.procedure.Move
	input := gateways.SwitchInput{Back: move.Back, Drained: move.Drained, CutoverOffsets: starts, Now: time.Now()}
	return gateways.NextSwitch(view, observed, input)
}

// moveWithoutGateways stores the active cluster after a plan without gateways, for the gateways that start later.
func (m *gatewayMover) moveWithoutGateways(ctx context.Context, try *attempt) error {
	view := m.registry.View()
	back := try.procedure.Move.Back
	if try.data.movesClients() || len(view.Instances) > 0 || !view.Owned() || view.Moved() != back {
		return nil
	}
	if err := m.own.listTopics(ctx); err != nil {
		return err
	}

	own := m.own.snapshot()
	allMoved := own.mirrorsNothing()
	if back {
		allMoved = len(own.Unsettled()) == 0
	}
	if !allMoved {
		return nil
	}
	return m.moveGateways(ctx, try)
}
