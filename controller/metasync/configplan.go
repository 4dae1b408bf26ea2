package metasync

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// topicConfigs is the input for planning the configs of one target topic.
type topicConfigs struct {
	*mirrored

	from      []topicconfig.Source
	sourceIDs map[string]route.TopicID
	target    topicconfig.Target
	targetID  route.TopicID
	overrides map[string]string // the topic-level configs of the target topic
	record    topicconfig.Record
}

// planConfigs returns the config changes of one target topic, and the topic's next record.
func planConfigs(cfg Config, t *topicConfigs) ([]Change, topicconfig.Record) {
	created := t.record.Owns(t.targetID, t.overrides)
	desired := t.desired(cfg.Configs, created)
	replaced := t.replacedSource()
	var destructive []string
	if replaced != "" {
		destructive = topicconfig.Destructive(t.target.Configs, desired)
	}
	// A shorter retention is harmless on a compacted topic. But the operator is asked to set the cleanup.policy, and
	// that step alone would then delete the old records.
	if key := topicconfig.CleanupPolicy; slices.Contains(destructive, key) {
		afterwards := topicconfig.With(t.target.Configs, map[string]string{key: desired[key]})
		destructive = append(destructive, topicconfig.Destructive(afterwards, desired)...)
	}
	changes := make([]Change, 0, len(desired))
	for _, key := range slices.Sorted(maps.Keys(desired)) {
		c := t.change(key, Pending, "")
		c.Current, c.Desired = t.target.Configs[key], desired[key]
		switch {
		case !created && !cfg.Configs.ExistingTopics && cfg.Configs.Agrees(t.from, t.target, key):
			continue
		case !created && !cfg.Configs.ExistingTopics:
			c.Status, c.Reason = Skipped, notCreated
		case t.waiting != "":
			c.Status, c.Reason = Waiting, t.waiting
		case slices.Contains(destructive, key):
			c.block(fmt.Sprintf("source topic %s was recreated or is no longer mirrored, and the change could delete its old "+
				"records from the target; if that is intended, set the config on the target topic manually", replaced))
		case !t.promoted() && cfg.keepsSizeLimit(&c):
			c.Status, c.Reason = Withheld, "records that are not mirrored yet may need the higher limit"
		}
		changes = append(changes, c)
	}
	return changes, t.nextRecord(created, len(destructive) > 0)
}

const notCreated = "the mirror did not create the target topic; set route.sync.configs.existing_topics to change it"

func (m *mirrored) change(key string, status Status, reason string) Change {
	return Change{Kind: Configs, Action: Set, Topic: m.name, Name: key, Status: status, Reason: reason, source: m.sources[0].Source}
}

// desired returns the configs that should change.
func (t *topicConfigs) desired(policy topicconfig.Policy, created bool) map[string]string {
	const key = topicconfig.TimestampType
	switch {
	case policy.Overrides[key] != "", slices.Contains(policy.Exclude, key):
	case t.promoted():
		if value := t.from[0].Configs[key]; value != "" {
			policy.Overrides = topicconfig.With(policy.Overrides, map[string]string{key: value})
		}
	case !created: // the owner of an existing topic has chosen its timestamp type
		policy.Exclude = append(slices.Clone(policy.Exclude), key)
	}
	return policy.Changes(t.from, t.target)
}

// keepsSizeLimit reports whether a change would lower max.message.bytes although the mirror may need the current value.
// The source can still hold records from before its own limit was lowered, and a worker may have raised the limit.
func (cfg Config) keepsSizeLimit(c *Change) bool {
	current, _ := strconv.Atoi(c.Current)
	desired, _ := strconv.Atoi(c.Desired)
	return c.Name == topicconfig.MaxMessageBytes && desired < current && (cfg.RaisesSizeLimit || cfg.Configs.Overrides[c.Name] == "")
}

// replacedSource names a source topic whose records the target holds, but whose configs no longer describe those
// records. For example, a topic is deleted by mistake, and a producer creates it again with the default retention. The
// target then has the only copy of the old records. The result is empty if there is no such topic.
func (t *topicConfigs) replacedSource() string {
	for _, known := range []map[string]route.TopicID{t.record.Sources, t.copied} {
		for _, name := range slices.Sorted(maps.Keys(known)) {
			if id, mirrored := t.sourceIDs[name]; !mirrored || id.Differs(known[name]) || known[name] == deletedTopicID() {
				return name
			}
		}
	}
	return ""
}

// deletedTopicID is a sentinel ID that marks a source topic as deleted. Brokers before Kafka 2.8 report no topic IDs, so
// only this mark shows that a later topic with the same name is a new topic. No real topic has this ID, because Kafka
// reserves it for its metadata log.
func deletedTopicID() route.TopicID { return route.TopicID{15: 1} }

// nextRecord settles who created the topic. It accepts the current source topics unless their configs are still
// destructive for the records of an earlier source topic.
func (t *topicConfigs) nextRecord(created, destructive bool) topicconfig.Record {
	next := t.record
	switch {
	case !created:
		next.Creating, next.Created = nil, route.TopicID{}
	case t.targetID != route.TopicID{}:
		next.Creating, next.Created = nil, t.targetID
	}
	if !destructive {
		next.Sources = t.sourceIDs
	} else if len(next.Sources) == 0 {
		next.Sources = t.copied
	}
	return next
}

// sourceMissing returns the record of a target topic after one of its source topics was found to be missing.
func sourceMissing(r topicconfig.Record, source string) topicconfig.Record {
	if id, known := r.Sources[source]; known && id == (route.TopicID{}) {
		r.Sources = maps.Clone(r.Sources)
		r.Sources[source] = deletedTopicID()
	}
	return r
}

// unsafeWithout returns the accepted changes that must not be applied without the rejected ones. For example, the
// source changes from compaction to unlimited retention. If the target rejects the retention, the new cleanup.policy
// alone would delete records that both clusters have kept so far.
func (t *topicConfigs) unsafeWithout(policy topicconfig.Policy, accepted map[string]string) []string {
	result := topicconfig.Target{Partitions: t.target.Partitions, Configs: topicconfig.With(t.target.Configs, accepted)}
	if len(topicconfig.Deleting(policy.Conflicts(t.from, result))) == 0 {
		return nil
	}
	return topicconfig.Destructive(t.target.Configs, accepted)
}

// needsOperator reports whether a request fails until an operator changes something.
func needsOperator(err error) bool {
	class := cluster.Classify(err)
	return class == cluster.Invalid || class == cluster.Authorization || errors.Is(err, cluster.ErrNoAuthorizer)
}
