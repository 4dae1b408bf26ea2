package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/status"
)

const (
	// The minimum and maximum delay before a failed topic discovery is retried.
	minDiscoveryRetry = 500 * time.Millisecond
	maxDiscoveryRetry = 10 * time.Second
	// discoveryGrace is how long after its due time a discovery may finish, before the previous result counts as too old.
	discoveryGrace = 2 * time.Minute
)

// Discoverer compares the topics of the source with the configuration, and adds, expands and stops topics accordingly.
type Discoverer struct {
	startAtTarget bool
	log           hclog.Logger
	events        *events.Log
	metrics       *metrics
	cluster       coordination.Cluster
	config        *atomic.Pointer[Discovery]
	source        Kafka
	target        Kafka
	checkpoints   Checkpoints
	promoted      promotedLookup
	records       Records

	writer    *writer
	agreement *agreement
	assigner  *assigner
	owners    *topicOwners
	restore   *restoreGate
	guard     *PromotionGuard
	starts    *startPositions
	commands  *TopicCommands
	selection *Selection

	wake    chan struct{} // starts the next discovery early
	running backoff.Mutex // allows one discovery at a time, so that an older topic list never replaces a newer list
	// emptySince is the time since which the source has listed no topic at all, or zero. running guards it.
	emptySince time.Time
	// recovering is true from the end of a failure until its event route_recovered. running guards it.
	recovering bool
}

func (d *Discoverer) enabled() bool { return d.source != nil && d.config.Load().Interval > 0 }

// run runs topic discovery at each interval and after each configuration reload, until ctx ends. A failed
// discovery is retried before the next interval.
func (d *Discoverer) run(ctx context.Context) {
	if !d.enabled() {
		return
	}

	cfg := d.config.Load()
	delay := cfg.First
	retry := minDiscoveryRetry
	var pace pacer
	for backoff.SleepOrWake(ctx, delay, d.wake) {
		start := time.Now()
		if err := d.discover(ctx); err != nil {
			delay = min(retry, cfg.Interval)
			retry = min(2*retry, maxDiscoveryRetry)
		} else {
			delay = pace.pauseAfter(time.Since(start), cfg.Interval)
			retry = minDiscoveryRetry
		}
	}
}

// Refresh brings topic discovery up to date, so that each current source topic and partition is either mirrored
// or reported as not mirrored. Deps.Source must be set.
func (d *Discoverer) Refresh(ctx context.Context) error {
	if d.config.Load().Interval > 0 {
		return d.discover(ctx)
	}
	start := time.Now()
	source, err := d.source.Counts(ctx)
	if err != nil {
		return fmt.Errorf("list the source's topics: %w", err)
	}
	report := &discoveryReport{}
	if d.followsDeletions(d.config.Load()) { // a deleted topic stays assigned, but is no mistake of the configuration
		missing, _ := d.missingTopics(ctx, source)
		report.leaving = namesOf(missing)
	}
	d.selection.check(ctx, source, report)
	d.selection.recordListing(start, source)
	return nil
}

// discover runs discovery until each topic is decided. The comparison of thousands of existing target topics needs several
// rounds, and each round starts the topics that it has decided.
func (d *Discoverer) discover(ctx context.Context) error {
	for {
		if err := d.discoverOnce(ctx); !errors.Is(err, route.ErrComparisonPending) || ctx.Err() != nil {
			return err
		}
	}
}

// discoverOnce waits for any running topic discovery to finish, runs one round of discovery, and records the result.
func (d *Discoverer) discoverOnce(ctx context.Context) error {
	if err := d.running.Lock(ctx); err != nil {
		return err
	}
	defer d.running.Unlock()

	start := time.Now()
	cfg := d.config.Load()
	err := d.reconcileTopics(ctx, cfg)
	switch {
	case err == nil:
		untilNext := max(cfg.Interval, cfg.First, backoffFactor*time.Since(start))
		d.selection.validUntil.Store(new(time.Now().Add(untilNext + discoveryGrace)))
		d.recovering = d.selection.failure.Swap(nil) != nil || d.recovering
		// One broker that has returned is enough for the discovery, but not for the route.
		if d.recovering && d.source.AcceptsWrites(ctx, d.cluster.State().TopicNames()) {
			d.recovering = false
			d.events.Emit(events.Event{
				Type:     events.RouteRecovered,
				Severity: events.Info,
				Message:  "topic discovery has recovered",
			})
		}
		d.selection.recordListing(start, d.selection.report.Load().listed)
	case errors.Is(err, route.ErrComparisonPending): // the last round has the result
	case ctx.Err() == nil && d.isIdle(ctx): // the old source may be switched off
		d.selection.failure.Store(nil)
	case ctx.Err() == nil:
		d.metrics.jobErrors.WithLabelValues("discovery").Inc()
		failure := status.DiscoveryFailed.OfRoute(err.Error())
		message := "topic discovery failed; retrying"
		if errors.Is(err, errAwaitRestore) {
			failure = status.AwaitingRestore.OfRoute("")
			message = "no topic is mirrored"
		}
		if previous := d.selection.failure.Swap(&failure); previous == nil || previous.Code != failure.Code {
			d.events.Emit(events.Event{
				Type:     events.RouteDegraded,
				Severity: events.Error,
				Message:  message,
				Reason:   err.Error(),
			})
		}
	}
	return err
}

// reconcileTopics stops the topics that are no longer selected, adds newly selected topics, and expands the topics that
// have gained partitions on the source. A failure for one topic does not affect the others.
func (d *Discoverer) reconcileTopics(ctx context.Context, cfg *Discovery) error {
	// A deselected topic must stop even if the fingerprints cannot be published.
	publishErr := d.agreement.publish(ctx)
	stopErr := d.stopDeselected(ctx, cfg)
	retireErr := d.stopRetired(ctx)
	followErr := d.followSource(ctx, cfg)
	return errors.Join(publishErr, stopErr, retireErr, followErr)
}

// stopRetired stops the topics that the opposite direction has retired while this one had no leader.
func (d *Discoverer) stopRetired(ctx context.Context) error {
	retired := d.records.RetiredByOpposite(d.cluster.State().TopicNames())
	if len(retired) == 0 {
		return nil
	}
	return d.guard.StopTopics(ctx, retired)
}

// isIdle reports whether cutovers have left the direction without a use for its source.
func (d *Discoverer) isIdle(ctx context.Context) bool {
	activity, _ := d.records.Activity(ctx)
	return activity.Idle && len(d.cluster.State().Topics) == 0
}

// followSource adds and expands topics, and updates the Selection.
func (d *Discoverer) followSource(ctx context.Context, cfg *Discovery) error {
	if err := d.guard.checkLineage(ctx); err != nil && d.startAtTarget {
		return err
	}
	if err := d.restore.requireRestored(ctx); err != nil {
		return err
	}

	source, err := listTopics(ctx, d.source)
	if err != nil {
		return err
	}
	var target map[string]int32
	if cfg.NeedTarget && cfg.SkipReason != nil {
		if target, err = listTopics(ctx, d.target); err != nil {
			return err
		}
	}

	leaving, dropErr := d.dropDeleted(ctx, cfg, source)
	deleted, err := d.records.Deleted(ctx)
	if err != nil {
		return err
	}

	state := d.cluster.State()
	report := d.newReport(ctx, cfg, state, source, leaving)
	report.deleted = deleted
	manual := d.records.FormerlyManual()
	var found []coordination.Topic
	errs := []error{dropErr}
	for _, name := range slices.Sorted(maps.Keys(source)) {
		if topic, ok := state.Topics[name]; ok {
			errs = append(errs, d.expand(ctx, topic, source[name]), d.recordReturned(ctx, report, topic))
		} else if manual[name] && cfg.resumesManual(state, name) {
			found = append(found, coordination.Topic{Name: name, Partitions: source[name], Origin: coordination.OriginManual})
		} else if reason := cfg.skipReason(state, name, target, report.sources[name]); reason != "" {
			report.excluded[name] = reason
		} else {
			found = append(found, coordination.Topic{
				Name:       name,
				Partitions: source[name],
				Origin:     coordination.OriginDiscovered,
			})
		}
	}
	resuming := d.records.Resuming()
	maps.DeleteFunc(report.excluded, func(name, _ string) bool { return resuming[name] && state.Excluded[name] })
	addErr := d.addFound(ctx, state, found, report)
	errs = append(errs, addErr, report.unread, report.pending)
	report.recreated = d.recreatedAfterRemoval(ctx, cfg, report)

	d.selection.check(ctx, source, report)
	// Add the topics that are configured by name but that the source cluster does not list.
	for _, p := range d.selection.Problems() {
		if p.Blocking && source[p.Text] == 0 && !report.missing[p.Text] {
			report.excluded[p.Text] = p.Reason
		}
	}
	previous := d.selection.report.Swap(report)
	d.logSkipped(previous, report)
	d.owners.forgetDeleted(ctx, previous.listed, source)
	return errors.Join(errs...)
}

// addFound adds the newly selected topics, except those that a cutover covers or whose target topic is taken.
func (d *Discoverer) addFound(
	ctx context.Context, state *coordination.State, found []coordination.Topic, report *discoveryReport,
) error {
	found, err := d.withoutPromoted(ctx, found, report)
	if err != nil {
		return err
	}
	if found, err = d.withoutCollisions(ctx, state, found, report); err != nil {
		return err
	}
	found, blocked, err := d.admit(ctx, found, report)
	if err != nil {
		return err
	}
	// route.start also applies to a topic that starts only after the operator has renamed its copy or declared it shared.
	if err := d.starts.saveFirstDiscovery(ctx, state, report.listed, slices.Concat(found, blocked)); err != nil {
		return err
	}
	if len(found) == 0 {
		return nil
	}

	// The other process may have the newer file, and a name cannot change once the topic has started.
	if d.agreement.differs(route.KeyRenames) {
		for _, topic := range found {
			report.excluded[topic.Name] = "it waits until all processes have the same " + route.KeyRenames
		}
		return nil
	}
	if err := d.recordReturned(ctx, report, found...); err != nil {
		return err
	}
	defer d.records.Added(ctx)
	return d.assigner.adopt(ctx, found)
}

// withoutCollisions removes the discovered topics whose target topic belongs to another source topic, and records why.
func (d *Discoverer) withoutCollisions(
	ctx context.Context, state *coordination.State, found []coordination.Topic, report *discoveryReport,
) ([]coordination.Topic, error) {
	added := make([]string, len(found))
	for i, topic := range found {
		added[i] = topic.Name
	}
	reasons, err := d.owners.collisions(ctx, state, added)
	if err != nil {
		return nil, err
	}
	maps.Copy(report.excluded, reasons)
	return slices.DeleteFunc(found, func(topic coordination.Topic) bool { return reasons[topic.Name] != "" }), nil
}

// listTopics returns the partition counts of all topics of a cluster. The result is empty if the cluster is not
// configured.
func listTopics(ctx context.Context, cluster Kafka) (map[string]int32, error) {
	if cluster == nil {
		return map[string]int32{}, nil
	}
	return cluster.Counts(ctx)
}

// newReport creates the report for one run of discovery. It warns once about each deleted source topic that is not
// leaving. It also warns once about each target topic that has several source topics.
func (d *Discoverer) newReport(
	ctx context.Context, cfg *Discovery, state *coordination.State, source map[string]int32, leaving map[string]bool,
) *discoveryReport {
	before := d.selection.report.Load()
	report := &discoveryReport{
		config:   cfg,
		excluded: map[string]string{},
		foreign:  map[string]bool{},
		missing:  map[string]bool{},
		sources:  map[string][]string{},
		listed:   source,
		leaving:  leaving,
	}

	for _, name := range slices.Sorted(maps.Keys(source)) {
		_, mirrored := state.Topics[name]
		if cfg.TargetName != nil && (mirrored || cfg.SkipReason != nil && cfg.SkipReason(name) == "") {
			target := cfg.TargetName(name)
			report.sources[target] = append(report.sources[target], name)
		}
	}
	for target, names := range report.sources {
		grown := target != "" && len(names) > max(1, len(before.sources[target]))
		if grown && (cfg.Merged == nil || cfg.Merged(names[0], names[1])) {
			d.log.Warn("several source topics share a target topic: "+
				"their records are mixed in it, so they are copy-only and have no cutover",
				"topics", strings.Join(names, ","), "target", target)
		}
	}

	for name := range state.Topics {
		if _, listed := source[name]; listed {
			continue
		}
		report.missing[name] = true
		if before.missing[name] || leaving[name] {
			continue
		}
		// The topic is missing from the list because of an ACL, so do not treat it as deleted. Selection.check reports
		// the missing permission.
		if hidden, _ := d.source.HiddenTopics(ctx, name); hidden[name] == nil {
			d.events.Emit(events.Event{
				Type:     events.TopicDeleted,
				Severity: events.Warning,
				Topic:    name,
				Message:  "topic " + name + " is mirrored, but the source does not list it",
			})
		}
	}
	return report
}

// withoutPromoted removes the promoted topics from the discovered ones, and records all promoted topics in the report.
func (d *Discoverer) withoutPromoted(
	ctx context.Context, found []coordination.Topic, report *discoveryReport,
) ([]coordination.Topic, error) {
	names := slices.Collect(maps.Keys(d.cluster.State().Excluded))
	for _, topic := range found {
		names = append(names, topic.Name)
	}
	promoted, err := d.promoted.among(ctx, names)
	if err != nil {
		promoted = d.selection.report.Load().promoted // otherwise the promoted topics would be reported as not mirrored
	}

	report.promoted = promoted
	for _, name := range names {
		if report.excluded[name] != "" && d.guard.onlyInLineage(name) && d.config.Load().unselected(name) == "" {
			report.excluded[name] = d.guard.reasonOnlyInLineage()
		}
	}
	for name := range promoted {
		delete(report.excluded, name)
	}
	if err != nil && len(found) > 0 {
		return nil, err
	}
	return slices.DeleteFunc(found, func(topic coordination.Topic) bool { return promoted[topic.Name] }), nil
}

// admit removes the discovered topics whose applications use the other cluster. No cutover covers a copy-only topic, so it
// always belongs to the forward direction. blocked has the topics whose target topic has, or may have, another owner.
func (d *Discoverer) admit(
	ctx context.Context, found []coordination.Topic, report *discoveryReport,
) (admitted, blocked []coordination.Topic, err error) {
	activity, err := d.records.Activity(ctx)
	if err != nil {
		return nil, nil, err
	}
	report.partial = activity.Partial

	cfg := d.config.Load()
	var standbys, copyOnly []string
	for _, topic := range found {
		if cfg.CopyOnly == nil || !cfg.CopyOnly(topic.Name) {
			standbys = append(standbys, topic.Name)
		} else if !cfg.Reversed {
			copyOnly = append(copyOnly, topic.Name)
		}
	}
	names, reasons, err := d.records.Discovered(ctx, standbys, copyOnly)
	if err != nil {
		return nil, nil, err
	}

	slices.Sort(names)
	for _, topic := range found {
		if _, own := slices.BinarySearch(names, topic.Name); own {
			admitted = append(admitted, topic)
		} else if reason := reasons[topic.Name]; reason != nil {
			blocked = append(blocked, topic)
			report.block(topic.Name, reason)
		}
	}
	return admitted, blocked, nil
}

// logSkipped names the topics that a pattern matches and that are not mirrored, unless the previous discovery has named them.
func (d *Discoverer) logSkipped(previous, report *discoveryReport) {
	var platform, foreign []string
	for _, name := range slices.Sorted(maps.Keys(report.excluded)) {
		switch reason := report.excluded[name]; {
		case report.foreign[name] && !previous.foreign[name]:
			foreign = append(foreign, name)
		case reason == selection.ReasonPlatform && previous.excluded[name] != reason:
			platform = append(platform, name)
		}
	}
	if len(platform) > 0 && !d.config.Load().Reversed {
		d.log.Info(selection.ReasonPlatform, "topics", human.FirstNames(platform))
	}
	if len(foreign) > 0 {
		d.log.Warn("topics are not mirrored, because their target topics have had records that are not known to be a copy",
			"topics", human.FirstNames(foreign))
	}
}

// stopDeselected removes the topics that the configuration no longer selects. It uses only topic names, so an
// unreachable source or an incomplete topic list neither causes nor delays a removal. Checkpoints, pauses and rate
// limits are kept, so a topic that is selected again resumes where it stopped.
func (d *Discoverer) stopDeselected(ctx context.Context, cfg *Discovery) error {
	var errs []error
	for _, name := range d.cluster.State().TopicNames() {
		err := d.writer.change(ctx, func(state *coordination.State) error {
			topic, mirrored := state.Topics[name]
			reason := cfg.stopReason(name, topic.Origin)
			if !mirrored || reason == "" || len(cfg.outdated(state)) > 0 {
				return nil
			}

			if err := d.savePartitionPauses(ctx, topic); err != nil {
				return err
			}
			if err := d.assigner.drop(ctx, false, name); err != nil {
				return err
			}
			d.events.Emit(events.Event{
				Type:     events.TopicDeselected,
				Severity: events.Warning,
				Topic:    name,
				Reason:   reason,
				Message:  "topic " + name + " is no longer mirrored; its checkpoints are kept",
			})
			return nil
		})
		if err != nil && ctx.Err() == nil {
			errs = append(errs, fmt.Errorf("stop mirroring topic %s: %w", name, err))
		}
	}
	return errors.Join(errs...)
}

// savePartitionPauses copies the list of paused partitions from a topic's assignment to the topic's settings, because
// dropping a topic deletes its assignment but keeps its settings.
func (d *Discoverer) savePartitionPauses(ctx context.Context, topic coordination.Topic) error {
	var paused []int32
	for p := range topic.Partitions {
		if topic.Blacklisted(p) {
			paused = append(paused, p)
		}
	}
	if len(paused) == 0 {
		return nil
	}
	return d.cluster.Configure(ctx, topic.Name, func(settings *route.TopicSettings) {
		for _, p := range paused {
			settings.Pause(p, true)
		}
	})
}

// expand expands a topic to the source's partition count. It never removes partitions: a source
// topic with fewer partitions was recreated.
func (d *Discoverer) expand(ctx context.Context, topic coordination.Topic, count int32) error {
	if count <= topic.Partitions || !d.config.Load().Expand {
		return nil
	}
	if err := d.commands.Expand(ctx, topic.Name, count); err != nil {
		if isNotFound(err) {
			return nil
		}
		return fmt.Errorf("expand topic %s: %w", topic.Name, err)
	}

	e := events.Event{Type: events.PartitionsAdded, Severity: events.Info, Topic: topic.Name}
	e.Message = fmt.Sprintf("topic %s has grown from %d to %d partitions", topic.Name, topic.Partitions, count)
	d.events.Emit(e)
	return nil
}
