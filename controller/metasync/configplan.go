package metasync

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// topicConfigs is the input for planning the configs of one target topic.
type topicConfigs struct {
	*mirrored

	// sourceConfigs has the configs of each source topic of this target topic. It is nil if the plan is made without
	// the source cluster, as in a failover.
	sourceConfigs []topicconfig.Source
	sourceIDs     map[string]route.TopicID
	target        topicconfig.Target
	targetID      route.TopicID
	replicas      int               // the lowest replication factor of the target's partitions
	overrides     map[string]string // the topic-level configs of the target topic
	record        topicconfig.Record

	sourceReplicas int // like replicas, for the source topic

	declaredWriter string // the result of topicconfig.DeclaredWriter

	holding topicconfig.Holding
	before  map[string]string // target.Configs before the round has changed the topic
	applied map[string]string // what the round has changed
	// held has the changes that let the topic delete records earlier. planConfigs sets it, also if deletes is true.
	held    map[string]string
	whyHeld string
	deletes bool // the held changes are due, or an operator has confirmed them
}

// created reports whether the route has created the target topic.
func (t *topicConfigs) created() bool { return t.record.Owns(t.targetID, t.overrides) }

// planConfigs returns the config changes of one target topic, and the topic's next record.
func planConfigs(cfg Config, topic *topicConfigs) ([]Change, topicconfig.Record) {
	created := topic.created()
	synced := cfg.Configs.MayChange(created, topic.declaredWriter)
	if topic.sourceConfigs == nil {
		changes := topic.planRemaining(cfg, synced, topic.record.Withheld, topic.target.Configs)
		if synced {
			_, topic.held = cfg.Configs.Hold(topic.target.Configs, topic.holding.Held)
		}
		return append(changes, topic.heldChanges(cfg)...), topic.record
	}

	desired := topic.desired(cfg.Configs, created)
	remaining := cfg.Configs.Remaining(topic.sourceConfigs, topic.target)
	if topic.promoted() && synced { // the mirror no longer needs its own values
		maps.DeleteFunc(desired, func(key, _ string) bool {
			return cmp.Or(remaining[key], topic.record.Lifted[key]) != "" && cfg.Configs.Overrides[key] == ""
		})
	}

	var changes []Change
	if synced && topic.waiting == "" && !topic.deletes {
		desired, topic.held = cfg.Configs.Hold(topic.target.Configs, desired)
		changes = topic.heldChanges(cfg)
	}

	afterwards := maps.Clone(topic.target.Configs)
	for _, key := range slices.Sorted(maps.Keys(desired)) {
		change := topic.change(key, Pending, "")
		change.Current = topic.target.Configs[key]
		change.Desired = desired[key]
		switch {
		case !synced && cfg.Configs.Agrees(topic.sourceConfigs, topic.target, key),
			synced && keepsSizeLimit(cfg, &change):
			continue
		case !synced:
			change.skip(topic.notSynced(cfg, &change))
		case topic.waiting != "":
			change.Status = Waiting
			change.Reason = topic.waiting
		}
		changes = append(changes, change)
		if synced {
			afterwards[key] = change.Desired
		}
	}

	withheld := topic.planRemaining(cfg, synced, remaining, afterwards)
	changes = append(changes, withheld...)

	next := topic.nextRecord(created)
	if values := valuesOf(pointers(withheld)); !topic.promoted() && !maps.Equal(values, next.Withheld) {
		next.Withheld = values
	}
	if !cfg.Configs.IsReverse() {
		next.Original = topic.original(cfg.Configs, changes)
	}
	return changes, next
}

// notSynced returns the reason for a change of a topic that config sync leaves alone.
func (t *topicConfigs) notSynced(cfg Config, c *Change) string {
	if t.declaredWriter != "" {
		command := topicconfig.AlterCommand(cfg.targetBootstrap, c.Topic, map[string]string{c.Name: c.Desired})
		return fmt.Sprintf("the target topic has another writer (%s), whose records the change would affect too; "+
			"if the change is intended, run `%s`", t.declaredWriter, command)
	}
	return "the mirror did not create the target topic; set route.sync.configs.existing_topics to change it"
}

func (m *mirrored) change(key string, status Status, reason string) Change {
	return Change{
		Kind:   Configs,
		Action: Set,
		Topic:  m.name,
		Name:   key,
		Status: status,
		Reason: reason,
		source: m.sources[0].Source,
	}
}

// desired returns the configs that should change for mirroring.
func (t *topicConfigs) desired(policy topicconfig.Policy, created bool) map[string]string {
	changes := policy.Changes(t.sourceConfigs, t.target)
	if key := topicconfig.TimestampType; !created && policy.Overrides[key] == "" {
		delete(changes, key) // the owner of an existing topic has chosen its timestamp type
	}
	return changes
}

const overridden = "route.topics.rules has another value"

// planRemaining returns the changes that give a promoted topic the remaining configs of its source. The sync plan, a
// promote and a failover all use it. current has the configs of the target topic.
func (t *topicConfigs) planRemaining(
	cfg Config, synced bool, remaining, current map[string]string,
) (changes []Change) {
	lifted := t.lifted()
	if synced { // a limit that is set on the source topic replaces the topic's earlier limit
		maps.DeleteFunc(lifted, func(key, _ string) bool { return key != topicconfig.TimestampType && remaining[key] != "" })
	}
	remaining = topicconfig.With(remaining, lifted)
	for _, key := range slices.Sorted(maps.Keys(remaining)) {
		change := t.change(key, Pending, "")
		change.Current = current[key]
		change.Desired = remaining[key]
		replicas, _ := strconv.Atoi(change.Desired)
		switch override := cfg.Configs.Overrides[key]; {
		case topicconfig.SameValue(key, change.Current, change.Desired), !synced && key == topicconfig.MaxMessageBytes:
			continue
		case !synced && topicconfig.ElectsCleanly(key, change.Current):
			continue
		case override != "" && !topicconfig.SameValue(key, override, change.Desired):
			change.Status = Skipped
			change.Reason = overridden
		case !topicconfig.Portable(key): // this also limits what a forged record can change
			change.lose("the right value depends on the target cluster")
		case change.Current == "":
			change.lose("the target does not have this config")
		case key == topicconfig.MinInsyncReplicas && replicas > t.replicas:
			// This is not a change for an operator to make. The readiness reports the missing replicas.
			change.skip(fmt.Sprintf("the replication factor of the target topic is %d, "+
				"so it would reject every record with acks=all", t.replicas))
		case !synced && lifted[key] == "":
			change.lose(t.notSynced(cfg, &change))
		case !t.promoted():
			change.withhold()
		}
		changes = append(changes, change)
	}
	return changes
}

// lifted returns the timestamp configs that planStandby has lifted, unless an operator has changed them since.
func (t *topicConfigs) lifted() map[string]string {
	lifted := topicconfig.With(t.record.Lifted, nil)
	maps.DeleteFunc(lifted, func(key, _ string) bool { return !topicconfig.KeepsTimestamps(key, t.overrides[key]) })
	return lifted
}

// planStandby returns the changes without which a topic that applications have used would reject mirrored records or
// replace their timestamps, and the topic's next record. A topic that the mirror has not created gets its limits back when
// it is promoted.
func planStandby(cfg Config, topic *topicConfigs) (changes []Change, next topicconfig.Record) {
	created := topic.created()
	lifted := topic.lifted()
	// With LogAppendTime, the whole history of a rebuilt topic would get the time of the rebuild.
	rebuilt := topic.sources[0].Rebuilt
	for key, value := range topic.desired(cfg.Configs, created || rebuilt) {
		c := topic.change(key, Pending, "")
		c.Current = topic.target.Configs[key]
		c.Desired = value
		switch {
		case !topicconfig.ForTimestamps(key):
			continue
		case key == topicconfig.TimestampType && rebuilt && !created && topicconfig.KeepsTimestamps(key, value):
			lifted[key] = c.Current
		case created, cfg.Configs.ExistingTopics && value != topicconfig.Unlimited:
		case value != topicconfig.Unlimited:
			continue
		case key == topicconfig.TimestampAfterMaxMs && topic.overrides[key] == "" && !cfg.Configs.ExistingTopics:
			continue // a broker's default for future timestamps matters only if a producer's clock is wrong
		default:
			lifted[key] = c.Current
		}
		changes = append(changes, c)
	}
	next = topic.record
	if !maps.Equal(next.Lifted, lifted) {
		next.Lifted = lifted
	}
	return changes, next
}

// keepsSizeLimit reports whether a change would lower max.message.bytes although the mirror may need the current value.
// The source can still hold records from before its own limit was lowered, and a worker may have raised the limit.
func keepsSizeLimit(cfg Config, c *Change) bool {
	current, _ := strconv.Atoi(c.Current)
	desired, _ := strconv.Atoi(c.Desired)
	mayBeNeeded := cfg.RaisesSizeLimit || cfg.Configs.Overrides[c.Name] == ""
	return c.Name == topicconfig.MaxMessageBytes && desired < current && mayBeNeeded
}

// nextRecord settles who created the topic, and which source topics it follows.
func (t *topicConfigs) nextRecord(created bool) topicconfig.Record {
	next := t.record
	switch {
	case !created:
		next.Creating = nil
		next.Created = route.TopicID{}
	case t.targetID != route.TopicID{}:
		next.Creating = nil
		next.Created = t.targetID
	}
	next.Sources = t.sourceIDs
	return next
}

// needsOperator reports whether a request fails until an operator changes something.
func needsOperator(err error) bool {
	class := errclass.Of(err)
	return class == errclass.Invalid || class == errclass.Authorization || errors.Is(err, admin.ErrNoAuthorizer)
}
