package gateway

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/cmdline"
	"github.com/causeway-mirror/causeway/internal/gateway/usage"
	"github.com/causeway-mirror/causeway/internal/purgatory"
	"github.com/causeway-mirror/causeway/internal/route"
)

const (
	// reportTimeout limits one report, including the time for which the leader delays its response.
	reportTimeout = clientswitch.PollTimeout + 4*time.Second
	// reportBackoff is the minimum interval between two reports that have nothing new.
	reportBackoff = 250 * time.Millisecond
	// rewriteInterval is how often an unchanged state is written, so that a failed disk is reported before a cutover.
	rewriteInterval = time.Minute
)

// follower reports to the leader of the route, and applies its directives.
type follower struct {
	gateway *Gateway
	cfg     Follow
	deps    Deps
	log     hclog.Logger
	metrics *followerMetrics

	source, target side
	current        atomic.Pointer[generation] // nil until the active cluster is known
	lastError      atomic.Pointer[error]      // of the latest report that has failed
	held           *purgatory.Purgatory[struct{}]

	survey       atomic.Pointer[clientswitch.Survey] // nil once the leader has received it
	surveyWanted chan struct{}

	// Only run uses the fields below.
	state      storedState
	directory  stateDirectory
	unsaved    bool // the state directory has an older directive
	savedAt    time.Time
	saveErr    error               // of the latest write
	identity   clientswitch.Report // the fields of a report that identify the gateway
	failing    bool                // the latest report has failed
	reports    int64
	surveySent *clientswitch.Survey
	abandoned  string // a plan that the gateway no longer follows

	brokers liveness
}

func newFollower(g *Gateway, deps Deps) *follower {
	return &follower{
		gateway:      g,
		cfg:          g.cfg.Follow,
		deps:         deps,
		log:          g.log,
		metrics:      newFollowerMetrics(deps.Route, deps.Reg),
		source:       side{Config: g.cfg.Upstream},
		target:       side{Config: g.cfg.Follow.Target},
		held:         purgatory.New[struct{}]("gateway", deps.Route, deps.Reg),
		surveyWanted: make(chan struct{}, 1),
		directory:    stateDirectory{store: deps.State},
	}
}

func (f *follower) side(target bool) *side {
	if target {
		return &f.target
	}
	return &f.source
}

// load reads the state directory. It ignores the state of another gateway, because a copied directory can name the old
// cluster.
func (f *follower) load(ctx context.Context, address string) error {
	if f.deps.State != nil {
		var err error
		f.state, err = f.directory.load(ctx)
		if err != nil {
			return fmt.Errorf("read the gateway's state in %s: %w", f.deps.State, err)
		}
	}
	if f.state.Directive != nil && f.state.ID != f.cfg.ID {
		f.log.Warn("--state belongs to a gateway with another host name or port, so this gateway needs the API to start; "+
			"if it replaces that gateway, run "+cmdline.RemoveGateway(f.state.Directive.Route, f.state.ID),
			"id", f.cfg.ID)
		f.state.Directive = nil
	}
	needsSecret := f.deps.State != nil && (f.state.Secret == "" || f.state.ID != f.cfg.ID)
	f.state.ID = f.cfg.ID
	if d := f.state.Directive; d != nil && f.cfg.Route != "" && d.Route != f.cfg.Route {
		return &ConfigError{"route", f.cfg.Route, fmt.Sprintf("%s belongs to a gateway of route %s; use another --state", f.deps.State, d.Route)}
	}
	if needsSecret { // it is stored before the first report, or the next start could not end this registration
		f.state.Secret = rand.Text()
		if err := f.save(ctx); err != nil {
			return fmt.Errorf("write the gateway's state in %s: %w", f.deps.State, err)
		}
	}
	if f.state.Directive != nil {
		f.checkStored(ctx)
	}
	f.identity = clientswitch.Report{ID: f.state.ID, Instance: rand.Text(), StateSecret: f.state.Secret, Address: address}
	return nil
}

// checkStored discards the stored directive if the state directory cannot be written. An operator can switch without a
// gateway whose disk has failed, so that directive may name the old cluster.
func (f *follower) checkStored(ctx context.Context) {
	if err := f.save(ctx); err != nil {
		f.log.Error("failed to write --state, so the gateway forwards nothing until it reaches the leader; "+repairDisk, "error", err)
		f.state.Directive = nil
	}
}

const repairDisk = "repair the disk, and restart the gateway; delete --state first if there was a cutover since the disk failed"

func (f *follower) save(ctx context.Context) error {
	if f.deps.State == nil {
		return nil
	}
	f.savedAt = time.Now()
	f.saveErr = f.directory.save(ctx, f.state)
	return f.saveErr
}

// run follows the route until ctx is canceled. All client connections must be closed by then.
func (f *follower) run(ctx context.Context) {
	defer f.brokers.start(ctx)()
	var surveys sync.WaitGroup
	defer surveys.Wait()
	surveys.Go(func() { f.runSurveys(ctx) })
	for contact := time.Now(); ctx.Err() == nil; {
		began := time.Now()
		before := f.state.Directive
		report := f.report()
		d, err := f.exchange(ctx, report)
		if err == nil {
			err = f.accept(ctx, d)
		}
		switch {
		case err == nil:
			if f.failing {
				f.log.Info("following the route again")
			}
			contact = time.Now()
			f.failing = false
			f.metrics.contact.SetToCurrentTime()
		case ctx.Err() != nil:
			continue
		case !f.failing:
			f.failing = true
			f.logFailure(err)
		}
		f.apply(time.Since(contact))
		interval := min(reportBackoff, report.Timeout())
		if err != nil {
			interval = reportBackoff
			f.lastError.Store(&err)
		}
		if f.state.Directive == before {
			backoff.Sleep(ctx, interval-time.Since(began))
		}
	}
	if f.deps.State == nil {
		f.leave(context.WithoutCancel(ctx))
	}
}

// leave ends the registration.
func (f *follower) leave(ctx context.Context) {
	f.identity.Leaving = true
	_, err := f.send(ctx, f.report())
	if err != nil && f.state.Directive != nil {
		f.log.Warn("failed to end the registration; unless this gateway starts again, run "+
			cmdline.RemoveGateway(f.routeName(), f.state.ID), "error", err)
	}
}

const waitsForLeader = "the gateway forwards nothing until the route's leader has sent the active cluster; " +
	"that needs the mirror and the standby; check --api, --token-file, --route and `causeway status`"

// ready implements Gateway.Ready.
func (f *follower) ready() error {
	if f.current.Load() != nil {
		return nil
	}
	if cause := f.lastError.Load(); cause != nil {
		return fmt.Errorf("%w; %s", *cause, waitsForLeader)
	}
	return errors.New(waitsForLeader)
}

func (f *follower) logFailure(err error) {
	switch d := f.state.Directive; {
	case d == nil:
		f.log.Error(waitsForLeader+"; retrying", "error", err)
	case f.current.Load() == nil:
		f.log.Warn("failed to get the active cluster, so the gateway uses the one in --state; stop the gateway if that directory "+
			"was restored from a backup; retrying", "cluster", d.Active.Name, "error", err)
	default:
		f.log.Warn("failed to follow the route; retrying", "error", err)
	}
}

// report describes the gateway at this moment.
func (f *follower) report() clientswitch.Report {
	r := f.identity
	if f.saveErr != nil {
		r.StateError = f.saveErr.Error()
	}
	if g := f.current.Load(); g != nil {
		d := f.state.Directive
		g.describe(&r, &f.cfg)
		r.Confirmed = r.Confirmed && !f.unsaved // after a restart, the gateway would forward writes
		r.Abandoned = d.Hold != nil && d.Hold.Plan == f.abandoned
		r.SurveyID = d.SurveyID
		if !f.failing { // a survey that is too large must not keep the gateway from getting directives
			r.Survey = f.survey.Load()
		}
		r.InProgress = f.inProgress(&r)
	}
	return r
}

func (f *follower) send(ctx context.Context, r clientswitch.Report) (*clientswitch.Directive, error) {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	f.reports++
	r.Number = f.reports
	return f.deps.Report(ctx, f.routeName(), &r)
}

func (f *follower) routeName() string {
	if d := f.state.Directive; d != nil { // the deployment may get a second route
		return d.Route
	}
	return f.cfg.Route
}

// exchange sends a report, and waits for the response.
func (f *follower) exchange(ctx context.Context, report clientswitch.Report) (*clientswitch.Directive, error) {
	directive, err := f.send(ctx, report)
	if err != nil {
		return nil, err
	}
	f.surveySent = cmp.Or(report.Survey, f.surveySent)
	f.survey.CompareAndSwap(report.Survey, nil)
	return directive, nil
}

// inProgress returns Report.InProgress for a report about the current directive.
func (f *follower) inProgress(report *clientswitch.Report) bool {
	directive := f.state.Directive
	survey := cmp.Or(report.Survey, f.surveySent)
	if survey == nil || survey.ID != directive.SurveyID || survey.Generation != directive.Generation {
		return true
	}
	return directive.Hold != nil && (directive.Hold.Phase != clientswitch.HoldAll || !report.Confirmed)
}

// accept makes a directive the current one, and stores it. A gateway that restarts during a hold must continue to hold,
// because the leader may switch on the basis of its earlier confirmation.
func (f *follower) accept(ctx context.Context, directive *clientswitch.Directive) error {
	old := f.state.Directive
	f.identity.Restore = nil
	if old != nil && directive.Generation == old.Generation {
		directive.Switch = old.Switch
	}
	switch {
	case old != nil && (directive.Compare(old.Version) < 0 || directive.Generation == old.Generation && directive.OnTarget != old.OnTarget):
		f.identity.Restore = old.WithoutSequences()
		return fmt.Errorf("the leader's state %+v does not follow the gateway's state %+v; see `causeway gateways list`",
			directive.Version, old.Version)
	case directive.Generation > 0 && directive.Switch == nil:
		return fmt.Errorf("the leader has not described switch %d", directive.Generation)
	case !reflect.DeepEqual(directive, old): // a new survey ID is not stored, because the write would delay held clients
		f.state.Directive = directive
		f.unsaved = f.unsaved || old == nil || directive.Version != old.Version || directive.Seal != old.Seal ||
			directive.Active != old.Active || directive.Standby != old.Standby
	}

	f.saveIfDue(ctx)
	return nil
}

// saveIfDue does not fail. After an error, the gateway confirms no hold, but it must still follow the directives at once,
// because an operator can switch without its confirmation.
func (f *follower) saveIfDue(ctx context.Context) {
	failedBefore := f.saveErr != nil
	rewrite := f.state.Directive.Hold == nil && time.Since(f.savedAt) >= rewriteInterval
	if !f.unsaved && !failedBefore && !rewrite {
		return
	}

	f.unsaved = f.save(ctx) != nil
	if f.unsaved && !failedBefore && ctx.Err() == nil {
		f.log.Error("failed to write --state, so the gateway cannot confirm a cutover; "+repairDisk, "error", f.saveErr)
	}
}

// apply makes the connections follow the current directive. silence is the time since the last response of the leader.
func (f *follower) apply(silence time.Duration) {
	directive := f.state.Directive
	gen := f.current.Load()
	if directive == nil {
		return
	}
	old := &policy{directive: &clientswitch.Directive{}}
	next := &policy{directive: directive, since: time.Now(), applied: time.Now()}
	if gen != nil {
		old = gen.policy.Load()
	}
	// The leader cannot switch before this gateway has confirmed HoldAll, so it is safe to resume in an earlier phase.
	// HoldAll has no such timeout. The leader may have committed the switch just before it failed, and other gateways may
	// already use the new cluster. The old cluster would acknowledge writes that the mirror no longer copies.
	if directive.Hold != nil && directive.Hold.Phase != clientswitch.HoldAll && silence > f.cfg.AbandonTimeout {
		f.abandoned = directive.Hold.Plan
	}
	if directive.Hold != nil && directive.Hold.Plan != f.abandoned {
		next.Hold = *directive.Hold
	}
	if next.Plan == old.Plan {
		next.since = old.since
	}
	if gen != nil && directive.Version == old.directive.Version {
		next.applied = old.applied
	}
	switch {
	case gen == nil || directive.Generation != old.directive.Generation:
		f.begin(next)
	case directive == old.directive && next.Plan == old.Plan:
		return
	default:
		gen.enforce(next)
	}
	f.held.Signal(struct{}{})
	if directive.SurveyID != old.directive.SurveyID || f.current.Load() != gen {
		backoff.Wake(f.surveyWanted)
	}
	f.metrics.set(next)
	if next.Plan != "" && next.Phase != old.Phase {
		f.log.Info("pausing the clients for a cutover", "plan", next.Plan, "phase", next.Phase)
	} else if next.Phase != old.Phase || f.current.Load() != gen {
		f.log.Info("forwarding to the active cluster", "route", directive.Route, "cluster", directive.Active.Name,
			"generation", directive.Generation, "id", f.state.ID)
	}
}

// begin starts a generation, and ends the previous one.
func (f *follower) begin(p *policy) {
	active := f.side(p.directive.OnTarget)
	old := f.current.Load()
	gen := &generation{
		upstream:   f.gateway.newUpstream(active.Config),
		mapping:    newMapping(p.directive),
		ledger:     usage.NewLedger(int64(f.gateway.cfg.shares(usageShares - 1))), // one share is for the surveys
		started:    time.Now(),
		sessions:   map[*session]bool{},
		topicNames: map[route.TopicID]string{},
		clusterID:  p.directive.Active.ID,
	}
	gen.mapping.continued.maxBytes = f.gateway.cfg.shares(continuedShares)
	gen.topicNameBytes = f.gateway.cfg.shares(topicNameShares)
	gen.policy.Store(p)
	for name, t := range gen.mapping.Topics {
		gen.topicNames[t.ID] = name
	}
	if resp := active.recentBrokers(2 * clientswitch.SurveyInterval); resp != nil { // saves most clients a second reconnect
		rewriteAddresses(resp, gen.dir.translate)
	}
	if old == nil {
		gen.unknownWrite = gen.started // the previous process may have been killed with writes in flight
		gen.unknownTransaction = gen.started
		f.current.Store(gen)
		return
	}

	// All connections of the old generation are closed. A connection cannot continue on the other cluster, because the
	// client has authenticated and negotiated its API versions with one broker.
	ended := *old.policy.Load()
	ended.ended = true
	old.policy.Store(&ended) // no write is admitted for the old cluster once one can be admitted for the new cluster
	f.current.Store(gen)
	old.enforce(&ended)
}

// errSwapped marks a connection that leads to another cluster than the active one.
var errSwapped = errors.New("--upstream must be the route's configured source, and --target-upstream its configured target")

// identify processes a response to listBrokers on a client's connection. It fails if the broker belongs to the standby,
// or if a switch has led to a third cluster. With SASL, the leader cannot check that beforehand. Before the first
// switch, an unknown cluster ID is accepted, because the clients must not depend on what the mirror knows about their
// cluster.
func (f *follower) identify(g *generation, resp *kmsg.MetadataResponse) error {
	d := g.policy.Load().directive
	id := f.side(d.OnTarget).record(resp)
	unexpected := id != "" && id != d.Active.ID && id != g.clusterID
	switchedToKnownCluster := d.Generation > 0 && g.clusterID != ""
	if unexpected && (id == d.Standby.ID || switchedToKnownCluster) {
		return fmt.Errorf("the broker has the cluster ID %s, which is not that of the active cluster %s: %w", id,
			d.Active.Name, errSwapped)
	}
	rewriteAddresses(resp, g.dir.translate)
	return nil
}
