package cutover

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/check"
	"github.com/causeway-mirror/causeway/controller/cutover/standby"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// failover moves the topics after the source is lost. No step needs the source. The records that were not mirrored
// stay there, and become a known gap when the source returns. switch.go has the variant for running clients.
//
// A source that still responds gives newer offsets, configs, ACLs and schemas, and an exact report. Each such read goes
// through the sourceBudget, and none takes place while the gateways have paused their clients.
//
// If the leader dies, the next leader repeats the current step. The comments say why that is safe. promote.go has
// the code of the last three steps, which both procedures share.
func (s *steps) failover() *procedure {
	return &procedure{
		Steps: []step{
			// Waits until the workers have written what they have fetched. It changes nothing. The next leader waits for
			// what they hold at that time, until the same deadline.
			s.flusher.flushStep(),
			// Commits the last known offsets on the target. Group sync does the same all the time, so a repetition is
			// harmless. This is the last step that can time out or be canceled.
			s.flusher.lastKnownGroupsStep(),
			// Marks each topic as promoted in the state, and then removes it from the assignment. If the leader dies in
			// between, the workers continue until the next leader stops them. That leader keeps the stored promotions.
			s.stopper.stopStep(),
			// Fences the workers, because one that is cut off together with the source can return with batches in memory.
			// It then stores where the copies end. The next leader finds the fence in place, and reads the same offsets.
			s.fencer.recordStep(s.fencer.recordAndReport),
			// Applies the configs and ACLs that were last stored from the source, and lists the Kafka Connect source
			// connectors to rewind. An error that persists becomes a warning. The next leader applies what still differs.
			// It lists the connectors without the recovery points, which were only in memory.
			s.releaser.releaseStoredStep(),
		},
		Select:       selector{Mirrored: true, Promoted: chooseForFailover, WithoutSource: true, ReplacesAny: true},
		Observe:      s.flusher.observeForFailover,
		Preflight:    []stepFunc{s.routeChecker.checkOtherGateways, s.limitChecker.checkFailoverLimits},
		CheckRoutes:  s.routeChecker.checkOtherFailovers,
		Move:         gateways.Move{Forced: true},
		WithGateways: s.failoverWithSwitch,
		Texts:        []status.Procedure{status.InFailover},
		Next:         (*advice).afterFailover,
	}
}

// flusher has the steps of a failover that save what the workers and group sync still know of the source.
type flusher struct {
	spills    bool
	groups    groupSync
	configs   ConfigSyncer
	inventory Inventory
	observer  *observe.Observer
	comparer  *standby.Comparer

	reader           topicReader
	selector         topicSelector
	companionChecker companionChecker
}

// observeForFailover reads what the dry run needs. It reads the source in the order of importance, because the first
// read that hangs is the last one.
func (f *flusher) observeForFailover(ctx context.Context, try *attempt) (*observe.Observation, error) {
	observed, err := f.reader.observeWithForecast(ctx, try, try.memory.source.limit)
	if err != nil {
		return nil, err
	}
	if observed.Source.Err != nil {
		try.memory.source.giveUp()
	}
	if observed.Target.Err != nil {
		f.comparer.Record(observed)
		return observed, nil //nolint:nilerr // the checks report an unreachable cluster as a blocker
	}
	observed = f.observer.WithFillers(ctx, observed)
	f.comparer.Record(observed)
	synced, err := f.syncForFailover(ctx, try)
	if err != nil {
		return nil, err
	}

	if observed.Source.Err == nil { // otherwise source_unreachable says that all values are the last known ones
		f.syncConfigs(ctx, try)
	}
	if try.request.DryRun && f.inventory != nil { // the command does not wait for it, because it causes only warnings
		_ = try.memory.source.read(ctx, f.inventory.Refresh) // the status reports a result that is too old
	}
	return observed.WithGroups(synced), nil
}

// syncConfigs runs a round of config sync and ACL sync, which stores the values that the step "release" applies.
func (f *flusher) syncConfigs(ctx context.Context, try *attempt) {
	if f.configs == nil {
		return
	}
	err := try.memory.source.read(ctx, func(ctx context.Context) error {
		_, err := f.configs.Sync(ctx)
		return err
	})
	if err != nil && try.memory.source.usedUp() { // the status reports any other error
		try.notes.Add(finding.Of(status.SyncFailed), "reading {source} has timed out, so the last synced values apply")
	}
}

const (
	// groupSyncTimeout is how long a failover waits for a round of group sync. It is below the timeout of the API.
	groupSyncTimeout = 20 * time.Second
	// shortGroupSyncTimeout applies instead if the operator has accepted the risk not_checked.
	shortGroupSyncTimeout = 250 * time.Millisecond
)

// syncForFailover runs a round of group sync. The duration of a round grows with the number of groups, and any client can
// create groups. The operator must therefore be able to fail over without the round. After the timeout, the result is that
// of the previous round with Outdated set, so the risks that are already known still need their own codes.
func (f *flusher) syncForFailover(ctx context.Context, try *attempt) (*groupsync.Status, error) {
	timeout := groupSyncTimeout
	if try.accepts(status.GroupsNotChecked) {
		timeout = shortGroupSyncTimeout
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	var synced *groupsync.Status
	err := try.memory.source.read(limited, func(ctx context.Context) (err error) {
		synced, err = f.groups.sync(ctx, groupsync.Request{})
		return err
	})
	if err != nil { // this also interrupts a periodic round that waits for the source
		synced, err = f.groups.sync(limited, groupsync.Request{WithoutSource: true})
	}
	if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
		return synced, err
	}

	previous := *cmp.Or(f.groups.last(), &groupsync.Status{})
	previous.Outdated = true
	return &previous, nil
}

func (f *flusher) flushStep() step {
	return step{
		Name:        "drain",
		Description: "Write the records that are in memory or spilled to {target}",
		IfStopped:   NothingChanged,
		Do:          f.flush,
	}
}

// flush waits until the target has acknowledged the records that the workers had fetched at the first attempt. After
// the deadline, unacknowledged records cause only a warning, because a failover must not fail.
func (f *flusher) flush(ctx context.Context, try *attempt) error {
	verdict, err := f.observer.Workers(ctx)
	if err != nil {
		return err
	}
	if try.memory.fetched == nil {
		try.memory.fetched = map[route.Partition]route.Offset{}
		for i := range verdict.Partitions {
			try.memory.fetched[verdict.Partitions[i].Source()] = verdict.Partitions[i].Position
		}
	}

	for _, name := range try.Names() {
		for n := range try.data.Topics[name].Partitions {
			p := route.Partition{Topic: name, Partition: n}
			try.add(check.Flushed(observe.StatusOf(verdict, p), try.memory.fetched[p], f.spills))
		}
	}
	return nil
}

func (f *flusher) lastKnownGroupsStep() step {
	return step{
		Name:        "groups",
		Description: "Sync the consumer groups from their last known commits",
		IfStopped:   NothingChanged,
		Observe:     f.syncAndObserveTarget,
		Checks:      []stepFunc{f.checkSourceLost, f.companionChecker.flushCompanion},
		Do:          reportGroups,
		Preview:     reportGroups,
	}
}

func (f *flusher) syncAndObserveTarget(ctx context.Context, try *attempt) (*observe.Observation, error) {
	if err := f.selector.addNewTopics(ctx, try); err != nil {
		return nil, err
	}
	synced, err := f.syncForFailover(ctx, try)
	if err != nil {
		return nil, err
	}
	observed, err := f.observer.All(ctx, try.topics(), observe.TargetOnly)
	if err != nil {
		return nil, err
	}
	return f.observer.WithFillers(ctx, observed.WithGroups(synced)), nil
}

// checkSourceLost refuses the start of a failover while the source is reachable, unless the operator accepts that. It
// also keeps the recovery points, which the workers no longer report after the next step.
func (f *flusher) checkSourceLost(_ context.Context, try *attempt) error {
	flushed := try.started()
	try.add(check.SourceLost(try.observed, try.policy, flushed))
	try.add(f.comparer.Earlier(try.undelayed()))
	try.memory.complete = try.undelayed().CompleteUntil()
	return nil
}

func (r *releaser) releaseStoredStep() step {
	return step{
		Name:        "release",
		Description: "Apply the topic configs and the ACLs that were withheld, as last read from {source}",
		Commits:     true,
		Do: func(ctx context.Context, try *attempt) error {
			if err := r.release(ctx, try); err != nil {
				return err
			}
			r.listConnectors(ctx, try)
			return nil
		},
		Preview: func(ctx context.Context, try *attempt) error {
			if try.request.DryRun {
				r.listConnectors(ctx, try)
			}
			return r.previewRelease(ctx, try)
		},
	}
}

// listConnectors lists the connectors that must be rewound or reconfigured. It covers all topics of the plan, because
// the offsets and the records of a connector may be at different steps.
func (r *releaser) listConnectors(ctx context.Context, try *attempt) {
	if r.inventory == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, r.readTimeout)
	defer cancel()
	var topics []metasync.Topic
	for name, topic := range try.data.Topics {
		topics = append(topics, metasync.Topic{Source: name, Target: topic.Target, Partitions: topic.Partitions})
	}

	var usingSource []status.Condition
	var reading sync.WaitGroup
	reading.Go(func() { usingSource = r.inventory.ConnectorsUsingSource(ctx, topics) })

	complete := maps.Collect(maps.All(try.memory.complete))
	for _, ahead := range r.inventory.ConnectorsAhead(ctx, topics, complete) {
		reason := finding.Of(ahead.Code)
		reason.Name = cmp.Or(strings.Join(ahead.Subjects, ""), "offsets") // one finding each, so that no message is omitted
		try.found.AddCondition(reason, &ahead)
	}

	reading.Wait()
	for i := range usingSource {
		if item := &usingSource[i]; !status.Ignored(r.ignored(), *item) {
			reason := finding.Of(item.Code)
			reason.Name = item.Subjects[0]
			try.found.AddCondition(reason, item)
		}
	}
}
