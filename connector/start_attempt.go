package connector

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/connector/recovery"
	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// startAttempt is one attempt to start all assigned partitions that are not running. Requests are batched across its
// topics.
type startAttempt struct {
	starter *starter
	parts   []*partition           // sorted
	topics  map[string]*topicStart // by source topic; a topic that cannot start is removed
	// provisioned is when the target topics were complete. The later steps share one read of the topic configs.
	provisioned admin.Moment
}

// topicStart is one topic of a startAttempt.
type topicStart struct {
	topics.Pair

	parts      []*partition // the partitions that have not failed in this attempt
	loopExempt bool         // parts was reduced to the partitions that need not wait for the loop check
	claim      ownership.Claim
}

func (a *startAttempt) names() []string { return slices.Sorted(maps.Keys(a.topics)) }

func (a *startAttempt) pairs() (pairs []*topics.Pair) {
	for _, name := range a.names() {
		pairs = append(pairs, &a.topics[name].Pair)
	}
	return pairs
}

// exclude removes a topic from the attempt and records why.
func (a *startAttempt) exclude(name string, err error) {
	a.starter.reporter.markFailed(a.topics[name].parts, err)
	delete(a.topics, name)
}

// concurrentTopics returns how many of n topics start at the same time. Starting a topic takes several round trips to the
// store and the brokers. Concurrent topics share the round trips to the store, so a large route starts more at once.
func concurrentTopics(n int) int { return min(max(n/32, 16), 512) }

// run starts the partitions that can start. For the other partitions, it records the error as their status reason, and
// also returns the errors.
func (a *startAttempt) run(ctx context.Context) error {
	if len(a.parts) == 0 {
		return nil
	}
	source, err := supportedMetadata(ctx, a.starter.source, a.names(), (*wire.Metadata).CheckSource)
	if err != nil {
		a.starter.reporter.markFailed(a.parts, fmt.Errorf("source: %w", err))
		return err
	}

	a.mapTopics(source)
	if err := a.prepareTargets(ctx, source); err != nil {
		a.starter.reporter.markFailed(a.parts, fmt.Errorf("target: %w", err))
		a.starter.spiller.spillWithoutLanes(ctx, a.parts, source)
		return err
	}

	a.starter.conflicts.CompareNew(ctx, a.pairs(), a.provisioned)

	errs := make([]error, len(a.topics))
	var group errgroup.Group
	group.SetLimit(concurrentTopics(len(a.topics)))
	for i, name := range a.names() {
		group.Go(func() error {
			t := a.topics[name]
			errs[i] = a.starter.startTopic(ctx, t)
			if errs[i] != nil {
				a.starter.reporter.markFailed(t.parts, errs[i])
			}
			return nil
		})
	}
	_ = group.Wait() // the goroutines return their errors in errs

	var failed []*partition // the target may respond, but reject the writes to the state
	for i, name := range a.names() {
		if errs[i] != nil {
			failed = append(failed, a.topics[name].parts...)
		}
	}
	a.starter.spiller.spillWithoutLanes(ctx, failed, source)
	return errors.Join(errs...)
}

// supportedMetadata returns metadata, or an error if the cluster is too old. It also names a topic with which the
// admin client of that cluster can connect.
func supportedMetadata(
	ctx context.Context, of *clients.Set, names []string, check func(*wire.Metadata) error,
) (*wire.Metadata, error) {
	meta, err := of.Data.Metadata(ctx, names...)
	if err != nil {
		return nil, err
	}
	of.DataAdmin.SetBootstrapTopic(meta.BootstrapTopic())
	return meta, check(meta)
}

// mapTopics sets the mapping and the source metadata of each topic.
func (a *startAttempt) mapTopics(source *wire.Metadata) {
	for _, name := range a.names() {
		t := a.topics[name]
		mapping, err := a.starter.handler.Topic(name)
		t.Mapping = mapping
		t.Source = source.Topics[name]
		switch {
		case err != nil:
			a.exclude(name, status.ConfigurationInvalid.Halt(err))
		case t.Source.Err != nil || len(t.Source.Partitions) == 0:
			a.starter.reporter.markSourceMissing(t.parts, t.Source.Err, time.Now())
			delete(a.topics, name)
		default: // until the partition mapping is known, the status shows the source's partition number for the target
			a.starter.table.setTargets(t, func(p route.Partition) route.Partition {
				return route.Partition{Topic: mapping.Target, Partition: p.Partition}
			})
		}
	}
}

// prepareTargets checks, creates and describes the target topics. An error applies to the whole attempt.
func (a *startAttempt) prepareTargets(ctx context.Context, source *wire.Metadata) error {
	if len(a.topics) == 0 {
		return nil
	}
	var names []string
	for _, t := range a.topics {
		names = append(names, t.Mapping.Target)
	}

	slices.Sort(names)
	names = slices.Compact(names)
	target, err := supportedMetadata(ctx, a.starter.target, names, (*wire.Metadata).CheckTarget)
	if err != nil {
		return err
	}

	stored, err := a.starter.recovery.CheckClusters(ctx, source.ClusterID, target.ClusterID)
	if err != nil {
		return err
	}

	oneCluster := wire.SameCluster(source, target)
	for name, t := range a.topics {
		if oneCluster && t.Mapping.Target == name {
			a.exclude(name, status.SameCluster.Haltf("topic %s would be mirrored onto itself in cluster %s",
				name, source.ClusterID))
		} else if err := target.Topics[t.Mapping.Target].Err; errclass.Of(err) == errclass.Authorization {
			a.exclude(name, err) // the topic may exist, so it must not be treated as missing
		}
	}

	ends := lineage.Identity{Source: source.ClusterID, Target: target.ClusterID, Producer: stored.ProducerID}
	a.starter.loops.SetSource(source.Identity())
	a.checkLoops(ctx, lineage.StepAdmit, ends)
	if len(a.topics) == 0 {
		return nil
	}
	if err = a.admit(ctx, ends); err != nil || len(a.topics) == 0 {
		return err
	}
	if err = a.checkTargetNames(ctx, target); err != nil || len(a.topics) == 0 {
		return err
	}

	changed, err := a.provision(ctx, target)
	if err != nil {
		return err
	}
	if changed {
		if target, err = a.starter.target.Data.Metadata(ctx, names...); err != nil {
			return err
		}
	}
	a.checkLoops(ctx, lineage.StepDeclare, ends)
	if len(a.topics) == 0 {
		return nil
	}

	a.provisioned = admin.Now()
	failed, err := a.starter.topics.Describe(admin.ConfigsSince(ctx, a.provisioned), a.pairs(), target)
	for name, err := range failed {
		a.exclude(name, err)
	}
	if err != nil {
		return err
	}
	if a.starter.dropLoops {
		a.addProvenance(ends)
	}
	if err = a.claimTopics(ctx); err != nil {
		return err
	}
	a.checkUnwritten(ctx)
	return nil
}

// addProvenance applies `loops: drop` to the records of each topic. It needs the IDs of the target topics.
func (a *startAttempt) addProvenance(ends lineage.Identity) {
	for name, t := range a.topics {
		source := handler.Location{ClusterID: ends.Source, Topic: name, TopicID: t.Source.ID}
		target := handler.Location{ClusterID: ends.Target, Topic: t.Mapping.Target, TopicID: t.Target.ID}
		provenance, err := handler.NewProvenance(source, target)
		if err != nil {
			a.exclude(name, status.ConfigurationInvalid.Halt(err))
			continue
		}
		t.Provenance = provenance
		t.Mapping.Records = provenance.Wrap(t.Mapping.Records)
	}
}

// provision creates and grows the target topics, and reports whether the target's metadata has changed.
func (a *startAttempt) provision(ctx context.Context, target *wire.Metadata) (bool, error) {
	if err := a.excludePromoted(ctx, target); err != nil {
		return false, err
	}
	failed, changed := a.starter.topics.Provision(ctx, a.pairs(), target)
	for name, err := range failed {
		a.exclude(name, err)
	}
	return changed, nil
}

// excludePromoted removes the sealed partitions of the topics that would be created or grown. An attempt can outlast its
// assignment, for example if it waits for the source during a failover. New partitions would then change the partition of
// each key for the applications on the target.
func (a *startAttempt) excludePromoted(ctx context.Context, target *wire.Metadata) error {
	var parts []*recovery.Partition
	for _, t := range a.topics {
		if len(target.Topics[t.Mapping.Target].Partitions) < len(t.Source.Partitions) {
			for _, p := range t.parts {
				parts = append(parts, &p.resume)
			}
		}
	}
	if len(parts) == 0 {
		return nil
	}
	sealed, err := a.starter.recovery.CheckSeals(ctx, parts)
	if err != nil {
		return err
	}

	for name, t := range a.topics {
		t.parts = slices.DeleteFunc(t.parts, func(p *partition) bool {
			reason := sealed[p.source]
			if reason != nil {
				a.starter.reporter.markWaiting([]*partition{p}, starting, reason)
			}
			return reason != nil
		})
		if len(t.parts) == 0 {
			delete(a.topics, name)
		}
	}
	return nil
}

// checkUnwritten calls topics.Manager.BeforeFirstRecord for the topics that the route has not written yet, and excludes
// those that must not start. Partition 0 counts even if another worker has it, so that a new partition of a running
// topic always starts.
func (a *startAttempt) checkUnwritten(ctx context.Context) {
	byTopic := map[string][]route.Partition{}
	var all []route.Partition
	for name, t := range a.topics {
		parts := sourcesOf(t.parts)
		if first := (route.Partition{Topic: name}); !slices.Contains(parts, first) {
			parts = append(parts, first)
		}
		byTopic[name] = parts
		all = append(all, parts...)
	}
	stored, _ := a.starter.store.Load(ctx, all) // an error is reported later, when the partitions start

	unwritten := slices.DeleteFunc(a.pairs(), func(pair *topics.Pair) bool {
		return slices.ContainsFunc(byTopic[pair.Mapping.Source], func(p route.Partition) bool {
			checkpoint, found := stored[p]
			return checkpoint.Sealed || found && !checkpoint.TargetTopicID.Differs(pair.Target.ID)
		})
	})
	for name, reason := range a.starter.topics.BeforeFirstRecord(admin.ConfigsSince(ctx, a.provisioned), unwritten) {
		a.exclude(name, reason)
	}
}

// admit excludes the topics that Deps.Admit rejects.
func (a *startAttempt) admit(ctx context.Context, ends lineage.Identity) error {
	if a.starter.admit == nil {
		return nil
	}
	rejected, err := a.starter.admit(ctx, ends.Source, ends.Target, a.targets())
	if err != nil {
		return err
	}
	for name, reason := range rejected {
		switch code, halts := status.HaltCode(reason); {
		case !halts:
			a.exclude(name, status.RouteConflict.Halt(reason))
		case code == status.TopicNotAllowed:
			a.starter.reporter.markNotAllowed(a.topics[name].parts, reason, time.Now())
			delete(a.topics, name)
		default:
			a.exclude(name, reason)
		}
	}
	return nil
}

// targets maps each source topic to its target topic.
func (a *startAttempt) targets() map[string]string {
	targets := make(map[string]string, len(a.topics))
	for name, t := range a.topics {
		targets[name] = t.Mapping.Target
	}
	return targets
}

// checkLoops requests one phase of replication loop detection. It removes from this start attempt the topics that would
// be copied in a loop. It also removes the partitions that must wait for the result.
func (a *startAttempt) checkLoops(ctx context.Context, step lineage.Step, ends lineage.Identity) {
	waiting := map[string][]route.Partition{}
	for _, name := range a.starter.loopCheck.Request(step, ends, a.targets()) {
		if t := a.topics[name]; !t.loopExempt {
			waiting[name] = sourcesOf(t.parts)
		}
	}

	exempt := a.starter.loopCheck.Exempt(ctx, waiting)
	for name, err := range a.starter.loops.Rejected() {
		if a.topics[name] != nil {
			a.exclude(name, status.ReplicationLoop.Halt(err))
			delete(waiting, name)
		}
	}

	a.starter.table.mu.Lock()
	defer a.starter.table.mu.Unlock()
	for name := range waiting {
		t := a.topics[name]
		t.loopExempt = true
		t.parts = slices.DeleteFunc(t.parts, func(p *partition) bool {
			_, ok := exempt[p.source]
			if !ok {
				p.reason = reasonLoopCheck
			}
			return !ok
		})
		if len(t.parts) == 0 {
			delete(a.topics, name)
		}
	}
}

// checkTargetNames keeps a worker with another mapping than the rest of the route from creating a wrong target topic.
func (a *startAttempt) checkTargetNames(ctx context.Context, target *wire.Metadata) error {
	missing := a.targets()
	maps.DeleteFunc(missing, func(_, name string) bool { return len(target.Topics[name].Partitions) > 0 })
	return a.askOwners(ctx, func(ctx context.Context) (map[string]error, error) {
		return a.starter.owners.CheckTargets(ctx, missing)
	})
}

// claimTopics claims the topics, and excludes those that another route owns. It must precede the loading of the
// checkpoints, because a topic that is taken over gets the checkpoints of its previous owner.
func (a *startAttempt) claimTopics(ctx context.Context) error {
	claims := make(map[string]ownership.Claim, len(a.topics))
	for name, t := range a.topics {
		pair := ownership.Pair{Target: t.Mapping.Target, SourceID: t.Source.ID, TargetID: t.Target.ID}
		claims[name] = ownership.Claim{Pair: pair, Partitions: int32(len(t.Source.Partitions))}
	}
	err := a.askOwners(ctx, func(ctx context.Context) (map[string]error, error) {
		return a.starter.owners.Claim(ctx, claims)
	})
	for name, t := range a.topics {
		t.claim = claims[name]
	}
	return err
}

// askOwners excludes the topics that a call of Deps.Owners rejects.
func (a *startAttempt) askOwners(ctx context.Context, call func(context.Context) (map[string]error, error)) error {
	if a.starter.owners == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	rejected, err := call(ctx)
	for name, reason := range rejected {
		a.exclude(name, reason)
	}
	return err
}
