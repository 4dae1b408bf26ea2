package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

const (
	// The minimum and maximum delay before a failed topic discovery is retried.
	minDiscoveryRetry = 500 * time.Millisecond
	maxDiscoveryRetry = 10 * time.Second
	// discoveryGrace is how long after its due time a discovery may finish, before the previous result counts as too old.
	discoveryGrace = 2 * time.Minute
)

// discoveryState is the state of topic discovery during one term of leadership.
type discoveryState struct {
	config   *atomic.Pointer[Discovery] // owned by the Controller; a configuration reload replaces the value
	running  backoff.Mutex              // allows one discovery at a time, so that an older topic list never replaces a newer list
	wake     chan struct{}
	problems selection.Reporter

	report     atomic.Pointer[discoveryReport]
	failure    atomic.Pointer[status.Condition] // why the last discovery failed; nil if it succeeded
	validUntil atomic.Pointer[time.Time]        // when the last result expires; nil until a discovery has succeeded
	firstSaved atomic.Bool                      // the result of the route's first discovery is already in the offset store
	restored   atomic.Bool                      // the route is known not to wait for a restore
}

// discoveryReport is the result of the last discovery that could list the topics of the source cluster.
type discoveryReport struct {
	excluded map[string]string   // topic → why it is not mirrored
	missing  map[string]bool     // mirrored topics that the source does not list
	sources  map[string][]string // for each target topic, the selected or mirrored source topics that map to it
	promoted map[string]bool
	listed   map[string]int32 // the partition counts of all source topics

	ended      bool     // after a cutover of the whole route, the patterns select no more topics
	unmirrored []string // the topics that they would have selected
}

// SetDiscovery replaces the topic selection and starts a topic discovery. d.Interval and d.First must keep their
// previous values.
func (c *Controller) SetDiscovery(d Discovery) {
	d.loaded = time.Now()
	c.discovery.Store(&d)
	if t := c.term.Load(); t != nil {
		backoff.Wake(t.discovery.wake)
	}
}

// DiscoverSoon starts the next topic discovery early. It does not shorten the configured delay of the first one.
func (c *Controller) DiscoverSoon() {
	if t := c.term.Load(); t != nil && t.discovery.validUntil.Load() != nil {
		backoff.Wake(t.discovery.wake)
	}
}

// discovers reports whether topics are selected by patterns.
func (t *Term) discovers() bool {
	d := t.discovery.config.Load()
	return d.SkipReason != nil && d.Interval > 0
}

// Excluded returns the topics that are not mirrored, each with the reason, as of the last discovery.
func (t *Term) Excluded() map[string]string { return t.discovery.report.Load().excluded }

// Discovered reports whether discovery has determined which topics to mirror. Call it before State, so that the state
// includes these topics. It does no I/O.
func (t *Term) Discovered() bool {
	return t.discovery.validUntil.Load() != nil || !t.discovers() || t.discovery.config.Load().First > 0 || t.deps.Source == nil
}

// TopicsObservation returns the result of the latest discovery. Call it before State. It does no I/O.
func (t *Term) TopicsObservation(now time.Time) status.Observation {
	o := status.Observation{Conditions: append(t.discovery.problems.Conditions(), t.agreementConditions()...)}
	if failure := t.discovery.failure.Load(); failure != nil {
		o.Conditions = append(o.Conditions, *failure)
	}
	if until := t.discovery.validUntil.Load(); until != nil && t.discovers() {
		o.ValidUntil = *until
	} else if t.Discovered() { // the topics come from the operators, or uReplicator's options delay the first discovery
		o.ValidUntil = now
	}
	return o
}

// runDiscovery runs topic discovery at each interval and after each configuration reload, until ctx ends. A failed
// discovery is retried before the next interval.
func (t *Term) runDiscovery(ctx context.Context) {
	d := t.discovery.config.Load()
	if t.deps.Source == nil || d.Interval == 0 {
		return
	}
	for delay, retry := d.First, minDiscoveryRetry; backoff.SleepOrWake(ctx, delay, t.discovery.wake); {
		start := time.Now()
		if err := t.discover(ctx); err != nil {
			delay = min(retry, d.Interval)
			retry = min(2*retry, maxDiscoveryRetry)
		} else {
			delay = max(d.Interval, backoffFactor*time.Since(start))
			retry = minDiscoveryRetry
		}
	}
}

// discover waits for any running topic discovery to finish, runs discovery once, and records the result.
func (t *Term) discover(ctx context.Context) error {
	if err := t.discovery.running.Lock(ctx); err != nil {
		return err
	}
	defer t.discovery.running.Unlock()
	start := time.Now()
	d := t.discovery.config.Load()
	err := t.reconcileTopics(ctx, d)
	switch {
	case err == nil:
		t.discovery.validUntil.Store(new(time.Now().Add(max(d.Interval, d.First, backoffFactor*time.Since(start)) + discoveryGrace)))
		if t.discovery.failure.Swap(nil) != nil {
			t.deps.Events.Emit(events.Event{
				Type:     events.RouteRecovered,
				Severity: events.Info,
				Message:  "topic discovery has recovered",
			})
		}
	case ctx.Err() == nil:
		t.metrics.jobErrors.WithLabelValues("discovery").Inc()
		failure := status.DiscoveryFailed.OfRoute(err.Error())
		message := "topic discovery failed; retrying"
		if errors.Is(err, errAwaitRestore) {
			failure = status.AwaitingRestore.OfRoute("")
			message = "no topic is mirrored"
		}
		if previous := t.discovery.failure.Swap(&failure); previous == nil || previous.Code != failure.Code {
			t.deps.Events.Emit(events.Event{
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
func (t *Term) reconcileTopics(ctx context.Context, d *Discovery) error {
	if _, idle, _ := t.cutoverState(ctx); idle { // withoutPromoted returns the error
		return nil
	}
	stopErr := errors.Join(t.publish(ctx), t.stopDeselected(ctx, d))
	if err := t.checkLineage(ctx); err != nil && t.cfg.StartAtTarget {
		return errors.Join(stopErr, err)
	}
	if err := t.requireRestored(ctx); err != nil {
		return errors.Join(stopErr, err)
	}
	source, err := listTopics(ctx, t.deps.Source)
	var target map[string]int32
	if err == nil && d.NeedTarget && d.SkipReason != nil {
		target, err = listTopics(ctx, t.deps.Target)
	}
	if err != nil {
		return errors.Join(stopErr, err)
	}
	s := t.cluster.State()
	report := t.newReport(ctx, d, s, source)
	var found []coordination.Topic
	errs := []error{stopErr}
	for _, name := range slices.Sorted(maps.Keys(source)) {
		if topic, ok := s.Topics[name]; ok {
			errs = append(errs, t.follow(ctx, topic, source[name]))
		} else if reason := d.skipReason(s, name, target, report.sources[name]); reason != "" {
			report.excluded[name] = reason
		} else {
			found = append(found, coordination.Topic{
				Name:       name,
				Partitions: source[name],
				Origin:     coordination.OriginDiscovered,
			})
		}
	}
	if found, err = t.withoutPromoted(ctx, found, report); err == nil {
		err = t.saveFirstDiscovery(ctx, s, source, found)
	}
	if err == nil && len(found) > 0 {
		err = t.adopt(ctx, found)
	}
	errs = append(errs, err)
	t.checkSelection(ctx, source, report)
	for _, p := range t.SelectionProblems() { // topics that are configured by name but that the source cluster does not list
		if p.Blocking && source[p.Text] == 0 && !report.missing[p.Text] {
			report.excluded[p.Text] = p.Reason
		}
	}
	t.forgetDeleted(ctx, t.discovery.report.Swap(report).listed, source)
	return errors.Join(errs...)
}

// listTopics returns the partition counts of all topics of a cluster. The result is empty if the cluster is not
// configured.
func listTopics(ctx context.Context, cluster Kafka) (map[string]int32, error) {
	if cluster == nil {
		return map[string]int32{}, nil
	}
	return cluster.Counts(ctx)
}

// newReport creates the report for one run of discovery. It warns once about each deleted source topic. It also warns
// once about each target topic that has several source topics.
func (t *Term) newReport(ctx context.Context, d *Discovery, s *coordination.State, source map[string]int32) *discoveryReport {
	before := t.discovery.report.Load()
	report := &discoveryReport{
		excluded: map[string]string{},
		missing:  map[string]bool{},
		sources:  map[string][]string{},
		listed:   source,
	}
	for _, name := range slices.Sorted(maps.Keys(source)) {
		if _, mirrored := s.Topics[name]; d.TargetName != nil && (mirrored || d.SkipReason != nil && d.SkipReason(name) == "") {
			target := d.TargetName(name)
			report.sources[target] = append(report.sources[target], name)
		}
	}
	for target, names := range report.sources {
		if target != "" && len(names) > max(1, len(before.sources[target])) {
			t.deps.Log.Warn("several source topics share a target topic: their records are mixed in it, so the copy cannot be verified",
				"topics", strings.Join(names, ","), "target", target)
		}
	}
	// A topic that the source does not list stays mirrored, because an unhealthy cluster may omit topics from its
	// metadata. The worker handles a deleted topic according to the setting route.on.deleted.
	for name := range s.Topics {
		if _, listed := source[name]; listed {
			continue
		}
		report.missing[name] = true
		if before.missing[name] {
			continue
		}
		// The topic is missing from the list because of an ACL, so do not treat it as deleted. checkSelection reports
		// the missing permission.
		if hidden, _ := t.deps.Source.HiddenTopics(ctx, name); hidden[name] == nil {
			t.deps.Events.Emit(events.Event{
				Type:     events.TopicDeleted,
				Severity: events.Warning,
				Topic:    name,
				Message:  "topic " + name + " is mirrored, but the source does not list it",
			})
		}
	}
	return report
}

// skipReason returns why a source topic is not added to the route, or "". copyOf lists the source topics whose target
// topic has this name. A topic without a valid target name is still added, and its worker then reports its partitions
// as halted.
func (d *Discovery) skipReason(s *coordination.State, name string, target map[string]int32, copyOf []string) string {
	if reason := d.unselected(name); reason != "" {
		return reason
	}
	_, onTarget := target[name]
	if d.TargetName != nil {
		_, onTarget = target[cmp.Or(d.TargetName(name), name)]
	}
	switch {
	case s.Unreadable[name]:
		return "its ideal state is unreadable"
	case s.Excluded[name]:
		return "an operator removed it from the mirror"
	case len(d.outdated(s)) > 0:
		return "the leader has an outdated configuration"
	case d.NeedTarget && !onTarget:
		return "it does not exist on the target"
	case d.SameCluster && len(copyOf) > 0:
		return "source and target are the same cluster, and this topic is the copy of topic " + copyOf[0] + "; mirroring it would create an endless chain of copies"
	}
	return ""
}

// unselected returns why the patterns do not select a topic, or "".
func (d *Discovery) unselected(name string) string {
	if d.SkipReason == nil {
		return "topic discovery is disabled; topics must be added manually"
	}
	return d.SkipReason(name)
}

// stopReason returns why a mirrored topic must be stopped, or "". origin records how the topic was added. An exclude
// pattern stops any topic that it matches. A topic may also stop matching the include patterns. It is then stopped only
// if discovery added it. A topic of unknown origin keeps running, because an operator may have added it.
func (d *Discovery) stopReason(name, origin string) string {
	switch {
	case d.Exclusion == nil:
		return ""
	case origin != coordination.OriginDiscovered:
		return d.Exclusion(name)
	case d.SkipReason == nil:
		return "matches no include pattern"
	}
	return d.SkipReason(name)
}

// stopDeselected removes the topics that the configuration no longer selects. It uses only topic names, so an
// unreachable source or an incomplete topic list neither causes nor delays a removal. Checkpoints, pauses and rate
// limits are kept, so a topic that is selected again resumes where it stopped.
func (t *Term) stopDeselected(ctx context.Context, d *Discovery) error {
	var errs []error
	for _, name := range t.Topics() {
		err := t.change(ctx, func(s *coordination.State) error {
			topic, mirrored := s.Topics[name]
			reason := d.stopReason(name, topic.Origin)
			if !mirrored || reason == "" || len(d.outdated(s)) > 0 {
				return nil
			}
			if err := t.savePartitionPauses(ctx, topic); err != nil {
				return err
			}
			if err := t.drop(ctx, false, name); err != nil {
				return err
			}
			t.deps.Events.Emit(events.Event{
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
func (t *Term) savePartitionPauses(ctx context.Context, topic coordination.Topic) error {
	var paused []int32
	for p := range topic.Partitions {
		if topic.Blacklisted(p) {
			paused = append(paused, p)
		}
	}
	if len(paused) == 0 {
		return nil
	}
	return t.cluster.Configure(ctx, topic.Name, func(settings *route.TopicSettings) {
		for _, p := range paused {
			settings.Pause(p, true)
		}
	})
}

// adopt adds discovered topics to the route. An operator may have added or removed some of these topics since they were
// listed. adopt therefore skips the topics that are now excluded. If one of the topics already exists, adopt adds the
// others one at a time.
func (t *Term) adopt(ctx context.Context, found []coordination.Topic) error {
	err := t.change(ctx, func(s *coordination.State) error {
		found = slices.DeleteFunc(found, func(topic coordination.Topic) bool { return s.Excluded[topic.Name] })
		return t.create(ctx, s, found...)
	})
	switch _, exists := errors.AsType[*route.ExistsError](err); {
	case exists && len(found) > 1:
		errs := make([]error, len(found))
		for i, topic := range found {
			errs[i] = t.adopt(ctx, []coordination.Topic{topic})
		}
		return errors.Join(errs...)
	case exists:
		return nil
	case err != nil:
		return fmt.Errorf("add %d discovered topics: %w", len(found), err)
	}
	for _, topic := range found {
		e := events.Event{Type: events.TopicDiscovered, Severity: events.Info, Topic: topic.Name}
		e.Message = fmt.Sprintf("topic %s with %d partitions was discovered", topic.Name, topic.Partitions)
		t.deps.Events.Emit(e)
	}
	return nil
}

// follow expands a topic to the source's partition count. It never removes partitions: a source
// topic with fewer partitions was recreated.
func (t *Term) follow(ctx context.Context, topic coordination.Topic, count int32) error {
	if count <= topic.Partitions || !t.discovery.config.Load().Expand {
		return nil
	}
	if err := t.Expand(ctx, topic.Name, count); err != nil {
		if isNotFound(err) {
			return nil
		}
		return fmt.Errorf("expand topic %s: %w", topic.Name, err)
	}
	e := events.Event{Type: events.PartitionsAdded, Severity: events.Info, Topic: topic.Name}
	e.Message = fmt.Sprintf("topic %s has grown from %d to %d partitions", topic.Name, topic.Partitions, count)
	t.deps.Events.Emit(e)
	return nil
}

// addedTopicTimeout limits how long an unreachable offset store delays a request to add a topic.
const addedTopicTimeout = 5 * time.Second

// saveFirstDiscovery stores the topics that the route's first discovery finds. The setting route.start applies only to
// these topics; workers copy all other partitions from their first record. The parameter source holds the partition
// counts of the source cluster, and the parameter found holds the topics that are about to be added.
func (t *Term) saveFirstDiscovery(ctx context.Context, s *coordination.State, source map[string]int32, found []coordination.Topic) error {
	if !t.discovers() || t.deps.Checkpoints == nil || t.discovery.firstSaved.Load() {
		return nil
	}
	r, err := t.deps.Checkpoints.Route(ctx)
	if err != nil {
		return fmt.Errorf("read the result of the first topic discovery from the offset store: %w", err)
	}
	if !r.Discovered {
		// Only a new route waits for its target cluster, so that a wrong address is noticed before anything is stored.
		// A route that has run before must start even if its target is down, because the source may delete records
		// during a long outage.
		if _, err = listTopics(ctx, t.deps.Target); err != nil {
			return err
		}
		var first map[string]int32 // stays empty for a renamed route, which has had its first start
		renamed, err := t.inherit(ctx, found)
		if err == nil && !renamed {
			first, err = t.firstTopics(ctx, s, source, found)
		}
		if err != nil {
			return err
		}
		if err := offsets.SaveFirstDiscovery(ctx, t.deps.Checkpoints, r, first); err != nil {
			return fmt.Errorf("save the result of the first topic discovery to the offset store (required before topics are added): %w", err)
		}
	}
	t.discovery.firstSaved.Store(true)
	return nil
}

// firstTopics returns the partition counts of the topics to which the setting route.start applies. These are the
// mirrored and newly discovered topics without checkpoints. If a mirrored topic has a checkpoint, the route has run
// before, under uReplicator or without topic patterns. The newly discovered topics are then omitted, because this
// is not the route's first start.
func (t *Term) firstTopics(ctx context.Context, s *coordination.State, source map[string]int32, found []coordination.Topic) (map[string]int32, error) {
	first := map[string]int32{}
	for name := range s.Topics {
		if source[name] > 0 {
			first[name] = source[name]
		}
	}
	for _, topic := range found {
		first[topic.Name] = topic.Partitions
	}
	started, err := t.startedTopics(ctx, first)
	if err != nil {
		return nil, err
	}
	ranBefore := slices.ContainsFunc(s.TopicNames(), func(name string) bool { return started[name] })
	maps.DeleteFunc(first, func(name string, _ int32) bool {
		_, mirrored := s.Topics[name]
		return started[name] || ranBefore && !mirrored
	})
	return first, nil
}

// startedTopics returns the topics in counts that have a checkpoint, or that another route has copied. If a checkpoint is
// corrupt or lost, it returns all topics, so that route.start cannot cause any record to be skipped.
func (t *Term) startedTopics(ctx context.Context, counts map[string]int32) (map[string]bool, error) {
	var parts []route.Partition
	for name, n := range counts {
		for p := range n {
			parts = append(parts, route.Partition{Topic: name, Partition: p})
		}
	}
	stored, err := t.deps.Checkpoints.Load(ctx, parts)
	corrupt := errors.Is(err, offsets.ErrCorrupt)
	if err != nil && !corrupt {
		return nil, fmt.Errorf("load checkpoints: %w", err)
	}
	others, err := t.otherOwners(ctx)
	if err != nil {
		return nil, err
	}
	started := map[string]bool{}
	for _, p := range parts {
		if _, ok := stored[p]; ok || corrupt || others[p.Topic].Route != "" {
			started[p.Topic] = true
		}
	}
	return started, nil
}

// saveAddedTopic makes route.start apply to a topic that an operator adds after the first discovery. It does nothing
// for a topic that the topic patterns select. Such a topic must start at the same offset whether discovery or the
// operator adds it first.
func (t *Term) saveAddedTopic(ctx context.Context, name string) error {
	_, mirrored := t.cluster.State().Topics[name]
	selected := t.discovers() && t.discovery.config.Load().unselected(name) == ""
	if mirrored || selected || t.deps.Checkpoints == nil || t.deps.Source == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, addedTopicTimeout)
	defer cancel()
	r, err := t.deps.Checkpoints.Route(ctx)
	if err != nil || !r.Discovered {
		return err
	}
	counts, err := t.deps.Source.Counts(ctx, name)
	if err != nil || counts[name] == 0 {
		return err
	}
	started, err := t.startedTopics(ctx, counts)
	if err != nil || started[name] {
		return err
	}
	return offsets.AddFirstTopics(ctx, t.deps.Checkpoints, map[string]int32{name: counts[name]})
}
