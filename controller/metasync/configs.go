package metasync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/provision"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// configRound is one round of config sync.
type configRound struct {
	*Syncer

	now     *snapshot
	changes []Change
	inputs  map[string]*topicConfigs      // by target topic
	records map[string]topicconfig.Record // the next records of the mirrored topics
	err     error                         // the first retriable error of a single topic

	unplanned []Change                        // the reasons why topics have no input
	originals map[string]topicconfig.Original // by source topic; only a reverse direction has them
}

// described holds the configs of some topics, or the reasons why they are unknown.
type described struct {
	settings map[string]admin.TopicSettings
	failed   map[string]error
}

// configPlanner returns the changes of one topic, and its next record.
type configPlanner func(Config, *topicConfigs) ([]Change, topicconfig.Record)

// planAllConfigs reads the configs and plans the changes. It reads the source only if the snapshot includes the source.
func (s *Syncer) planAllConfigs(ctx context.Context, now *snapshot, plan configPlanner) (*configRound, error) {
	var sources, targets []string
	for _, m := range now.topics {
		if len(now.target.Topics[m.name].Partitions) == 0 {
			continue
		}
		targets = append(targets, m.name)
		for _, t := range m.sources {
			sources = append(sources, t.Source)
		}
	}
	// All configs of the target are read, because a record can list configs that the current policy no longer sets.
	var to, from described
	to.settings, to.failed = s.deps.Target.Admin.DescribeTopicSettings(ctx, nil, targets...)
	var originals map[string]topicconfig.Original
	if now.source != nil {
		needed := slices.DeleteFunc(slices.Clone(sources), func(name string) bool { return !s.cfg.Configs.For(name).NeedsSource() })
		if len(needed) > 0 {
			from.settings, from.failed = s.deps.Source.Admin.DescribeTopicSettings(ctx, nil, needed...)
		}
		var err error
		if originals, err = s.readOriginals(ctx, sources); err != nil {
			return nil, err
		}
	}
	r := &configRound{Syncer: s, now: now, inputs: map[string]*topicConfigs{}, records: map[string]topicconfig.Record{}}
	r.originals = originals
	for _, m := range now.topics {
		r.records[m.name] = now.records[m.name]
		if t := r.input(m, from, to); t != nil {
			r.inputs[m.name] = t
		}
	}
	r.unplanned = r.changes
	r.planTopics(plan)
	return r, nil
}

// policyOf returns the policy for one target topic.
func (s *Syncer) policyOf(m *mirrored) topicconfig.Policy {
	return s.cfg.Configs.For(m.sourceNames()...)
}

// planTopics sets the changes and the next records. It replaces the result of an earlier call.
func (r *configRound) planTopics(plan configPlanner) {
	r.changes = slices.Clone(r.unplanned)
	for _, m := range r.now.topics {
		if t := r.inputs[m.name]; t != nil {
			cfg := r.cfg
			cfg.Configs = r.policyOf(m)
			changes, next := plan(cfg, t)
			r.leaveOutDropped(m.name, pointers(changes))
			r.changes = append(r.changes, changes...)
			r.records[m.name] = next
		}
	}
}

// leaveOutDropped drops the pending changes of one topic that the target has recently not applied. It leaves them pending if
// the topic's other changes are unsafe without them, because only a request with all changes finds that out.
func (r *configRound) leaveOutDropped(topic string, changes []*Change) {
	reasons := map[*Change]string{}
	remaining := map[string]string{}
	for _, c := range changes {
		if c.Status != Pending {
			continue
		}
		if reason := r.dropped.reason(c, r.clock()); reason != "" && !r.protectsRecords(c) {
			reasons[c] = reason
		} else {
			remaining[c.Name] = c.Desired
		}
	}
	if len(reasons) == 0 || len(r.unsafeAlone(topic, remaining)) > 0 {
		return
	}
	for c, reason := range reasons {
		c.drop(reason, r.inputs[topic].target)
	}
}

// planConfigRound reads the clusters and plans the topics. Every change that deletes records earlier is held.
func (s *Syncer) planConfigRound(ctx context.Context, topics func() []Topic, withSource bool) (*configRound, error) {
	now, err := s.read(ctx, topics, withSource)
	if err != nil {
		return nil, err
	}
	if err := s.readHoldings(ctx, now); err != nil {
		return nil, err
	}
	return s.planAllConfigs(ctx, now, planConfigs)
}

// input returns the input for planning one topic. If a part of it is unknown, input lists the reason in the plan and
// returns nil.
func (r *configRound) input(mirror *mirrored, from, to described) *topicConfigs {
	target := r.now.target.Topics[mirror.name]
	configs := &topicConfigs{
		mirrored:  mirror,
		record:    r.now.records[mirror.name],
		sourceIDs: map[string]route.TopicID{},
		target: topicconfig.Target{
			Partitions: int32(len(target.Partitions)),
			Configs:    to.settings[mirror.name].Effective,
		},
		targetID:  target.ID,
		overrides: to.settings[mirror.name].Overrides,

		declaredWriter: mirror.declaredWriter(r.cfg),

		holding: r.now.holdings[mirror.name].Of(target.ID),
		before:  to.settings[mirror.name].Effective,
		applied: map[string]string{},
		whyHeld: heldAtCutover,
	}
	if len(target.Partitions) == 0 {
		r.changes = append(r.changes, mirror.change("*", Waiting,
			"the target topic does not exist yet, or the principal may not describe it"))
		return nil
	}
	configs.replicas = target.ReplicationFactor()
	err := to.failed[mirror.name]
	for _, topic := range mirror.sources {
		if r.now.source == nil {
			break
		}
		source := r.now.source.Topics[topic.Source]
		if len(source.Partitions) == 0 {
			reason := "source topic " + topic.Source + " does not exist, or the principal may not describe it"
			r.changes = append(r.changes, mirror.change("*", Skipped, reason))
			return nil
		}
		err = cmp.Or(err, from.failed[topic.Source])
		configs.sourceIDs[topic.Source] = source.ID
		configs.sourceReplicas = source.LikelyReplicas(r.now.source.Brokers)
		found := topicconfig.Source{
			Partitions: int32(len(source.Partitions)),
			Rewritten:  topic.Rewritten,
			Configs:    from.settings[topic.Source].Effective,
			Set:        from.settings[topic.Source].Overrides,
		}
		configs.sourceConfigs = append(configs.sourceConfigs,
			r.policyOf(mirror).WithoutStandbySettings(found, r.originals[topic.Source], configs.target.Configs))
	}
	if err != nil {
		r.unreadable(configs, err)
		return nil
	}
	return configs
}

// unreadable lists a topic whose configs cannot be read. It causes no event, because the topic's worker cannot compare
// the configs either, and reports that.
func (r *configRound) unreadable(t *topicConfigs, err error) {
	status := Blocked
	switch {
	case !needsOperator(err):
		status = Waiting
		r.err = cmp.Or(r.err, err)
	case errors.Is(err, errclass.ErrUnsupported): // Kafka 0.10 has no DescribeConfigs, and an alert would never end
		status = Skipped
	case !r.cfg.Configs.MayChange(t.record.MayOwn(t.targetID), t.declaredWriter):
		status = Skipped
	}
	r.changes = append(r.changes, t.change("*", status, err.Error()))
}

func (r *configRound) plan() []Change { return r.changes }

// apply stores the records, alters the topics, and stores what it has set and what it holds.
func (r *configRound) apply(ctx context.Context) error {
	if err := r.storeRecords(ctx, r.now, r.records); err != nil {
		return err
	}

	var first, second []*Change
	for _, c := range r.withStatus(Pending) {
		if r.needsOthersFirst(c) {
			second = append(second, c)
		} else {
			first = append(first, c)
		}
	}
	r.send(ctx, first, false)
	for _, c := range second {
		if r.needsOthersFirst(c) && r.err == nil {
			c.block("the target has not applied the unlimited retention without which this change would delete records")
		}
	}
	r.send(ctx, slices.DeleteFunc(second, r.needsOthersFirst), false)

	storeErr := r.storeHoldings(ctx)
	return cmp.Or(r.err, storeErr)
}

func (r *configRound) needsOthersFirst(c *Change) bool {
	input := r.inputs[c.Topic]
	return !input.deletes && topicconfig.NeedsOthersFirst(input.target.Configs, c.Name, c.Desired)
}

// observeConfigs is the round of a route whose config sync is disabled. It changes no topic, but a failback needs
// Record.Original.
func (s *Syncer) observeConfigs(ctx context.Context) (complete bool) {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timeout)
	defer cancel()
	r, err := s.planConfigRound(ctx, s.deps.Topics, true)
	if err == nil {
		err = s.storeRecords(ctx, r.now, r.records)
	}
	if err != nil {
		if !errors.Is(err, context.Canceled) { // the route reports an unreachable cluster itself
			s.deps.Log.Debug("failed to record the topic configs; retrying", "error", err)
		}
		return false
	}
	return len(r.withStatus(Waiting)) == 0
}

// validate asks the target whether it would accept the changes with a status, and marks the others as lost.
func (r *configRound) validate(ctx context.Context, status Status) {
	changes := r.withStatus(status)
	r.send(ctx, changes, true)
	for _, c := range changes {
		switch c.Status {
		case Blocked:
			c.lose(c.Reason)
		case Applied, Pending:
			c.Status = status
		default:
		}
	}
}

func (r *configRound) withStatus(status Status) []*Change {
	return slices.DeleteFunc(pointers(r.changes), func(c *Change) bool { return c.Status != status })
}

func pointers(changes []Change) []*Change {
	all := make([]*Change, len(changes))
	for i := range changes {
		all[i] = &changes[i]
	}
	return all
}

// send alters the topics, and sets the status of each change.
func (r *configRound) send(ctx context.Context, all []*Change, validateOnly bool) {
	request := map[string]map[string]string{}
	for _, c := range all {
		if request[c.Topic] == nil {
			request[c.Topic] = map[string]string{}
		}
		request[c.Topic][c.Name] = c.Desired
	}
	writer := provision.Writer{Admin: r.deps.Target.Admin, ValidateOnly: validateOnly, UnsafeAlone: r.unsafeAlone}
	results := writer.Alter(ctx, request)

	for _, c := range all {
		result := results[c.Topic]
		if result.Effective != nil {
			r.inputs[c.Topic].target.Configs = result.Effective
		}
		difference, differs := result.Difference(c.Name)
		byRule := r.policyOf(r.inputs[c.Topic].mirrored).Overrides[c.Name] != ""
		switch {
		case !differs:
			r.err = cmp.Or(r.err, c.finish(result.Err))
			if c.Status == Applied && !validateOnly {
				r.inputs[c.Topic].applied[c.Name] = c.Desired
			}
		case r.protectsRecords(c), byRule && difference.Rejected: // the latter is an invalid rule
			c.block(difference.Reason)
		default:
			c.drop(difference.Reason, r.inputs[c.Topic].target)
			c.warn = !validateOnly && r.dropped.add(c, r.clock())
		}
	}
}

func (r *configRound) unsafeAlone(topic string, accepted map[string]string) []string {
	input := r.inputs[topic]
	if !input.deletes {
		return topicconfig.Destructive(input.target.Configs, accepted)
	}
	return r.policyOf(input.mirrored).UnsafeAlone(input.sourceConfigs, input.target, accepted)
}

// protectsRecords reports whether the target topic deletes records earlier than its source until it gets a change.
func (r *configRound) protectsRecords(c *Change) bool {
	input := r.inputs[c.Topic]
	conflicts := topicconfig.Deleting(r.policyOf(input.mirrored).Conflicts(input.sourceConfigs, input.target))
	return slices.ContainsFunc(conflicts, func(conflict topicconfig.Conflict) bool { return conflict.Key == c.Name })
}

// finish records the target's response to a change. It returns the error if the next round should simply retry.
func (c *Change) finish(err error) error {
	switch {
	case err == nil:
		c.Status = Applied
	case needsOperator(err):
		c.block(err.Error())
	default:
		return err
	}
	return nil
}

func valuesOf(changes []*Change) map[string]string {
	values := make(map[string]string, len(changes))
	for _, c := range changes {
		values[c.Name] = c.Desired
	}
	return values
}

// storeRecords stores the records that have changed. It deletes the records of topics that are no longer mirrored and
// no longer exist. A record that a worker has changed in the meantime is left for the next round.
func (s *Syncer) storeRecords(ctx context.Context, now *snapshot, records map[string]topicconfig.Record) error {
	var keys []string
	for name, next := range records {
		if !reflect.DeepEqual(next, now.records[name]) {
			keys = append(keys, name)
		}
	}
	for name := range now.records {
		_, mirrored := records[name]
		if _, exists := now.target.Topics[name]; !mirrored && !exists {
			keys = append(keys, name)
		}
	}
	table := topicconfig.Records(s.deps.Store)
	err := table.Update(ctx, keys, func(name string, old topicconfig.Record, found bool) (topicconfig.Record, bool) {
		if !reflect.DeepEqual(old, now.records[name]) {
			return old, found
		}
		next, mirrored := records[name]
		return next, mirrored
	})
	if err != nil {
		return fmt.Errorf("store which topics the route created: %w", err)
	}
	return nil
}
