package topicconfig

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/route"
)

// Need has the configs that one route needs on a target topic. Several routes can write the same topic, also from
// deployments that do not know each other. Each of them publishes its Need on the target cluster, and all of them compute
// the same configs from the published needs. docs/development/formats.md describes the format.
type Need struct {
	// Route is the name of the route in messages. Routes of different deployments can have the same name.
	Route string `json:"route"`
	// Origin identifies the source topics without stored state. It lets `causeway check`, and a route that has lost its
	// state, recognize the route's own need.
	Origin string `json:"origin"`
	// Topic is the ID of the target topic.
	Topic route.TopicID `json:"topic_id,omitzero"`
	// Configs are the values that the route would set if it were the only writer. A config is missing if the route
	// excludes it, or cannot read it on its source.
	Configs map[string]string `json:"configs,omitempty"`
	// Created is true if this route or another one has created the topic. Every route that writes it may then change it.
	Created bool `json:"created,omitempty"`
	// ExistingTopics is Policy.ExistingTopics.
	ExistingTopics bool `json:"existing_topics,omitempty"`
	// Hold is true if Configs may not describe all records that the route has to protect. No route may then make the
	// topic delete earlier.
	Hold bool `json:"hold,omitempty"`
	// TwoWay is Policy.TwoWay.
	TwoWay bool `json:"two_way,omitempty"`

	// Group is the consumer group in which the need is published.
	Group string `json:"-"`
}

// Need returns what a route with this policy needs on a target topic. The caller identifies the route and the topic.
func (p Policy) Need(sources []Source, target Target) Need {
	return Need{
		Configs:        p.desiredAlone(sources, target),
		ExistingTopics: p.ExistingTopics,
		Hold:           !p.Enabled,
		TwoWay:         p.TwoWay,
	}
}

// SharedWith returns the policy for one target topic that other routes write too. Its results respect their needs.
func (p Policy) SharedWith(others []Need) Policy {
	p.others = others
	return p
}

// Merge returns the configs with which a topic keeps every record that any of the needs keeps. The result does not
// depend on the order of the needs, so routes that have read the same needs never revert each other's changes.
func Merge(needs []Need) map[string]string {
	sources := make([]Source, len(needs))
	for i, need := range needs {
		sources[i] = Source{Partitions: 1, Configs: need.Configs}
	}
	merged := merge(sources, 1)
	if limitOrUnlimited(merged, RetentionBytes) < unlimited {
		merged[RetentionBytes] = sharedSize(needs)
	}

	// If a route excludes cleanup.policy, the topic may still delete by retention although the others ask for compaction.
	policyExcluded := slices.ContainsFunc(needs, func(n Need) bool { return n.Configs[CleanupPolicy] == "" })
	if policyExcluded && merged[CleanupPolicy] == "compact" {
		merged[RetentionMs] = "-1"
		merged[RetentionBytes] = "-1"
	}

	for _, need := range needs {
		for key, value := range need.Configs {
			if !slices.Contains(CopiedKeys(), key) && (merged[key] == "" || prefers(key, value, merged[key])) {
				merged[key] = value
			}
		}
	}
	return merged
}

// sharedSize returns the retention.bytes of a shared topic, which is the sum of the needs. The source of a two-way route
// receives the records of the other writers too, and may follow the topic's size. Adding it would raise the sum forever.
func sharedSize(needs []Need) string {
	var sum, twoWay int64
	for _, need := range needs {
		size, _ := limit(need.Configs, RetentionBytes)
		if need.TwoWay {
			twoWay = max(twoWay, size)
		} else {
			sum = add(sum, size)
		}
	}
	return formatLimit(RetentionBytes, max(sum, twoWay))
}

// prefers decides between two values of a config that is not copied by default. The higher number wins, and otherwise the
// first text in alphabetical order. That selects the higher min.insync.replicas, the wider timestamp limit, CreateTime,
// and unclean.leader.election.enable=false.
func prefers(key, value, other string) bool {
	a, aNumeric := limit(map[string]string{key: value}, key)
	b, bNumeric := limit(map[string]string{key: other}, key)
	if aNumeric != bNumeric {
		return aNumeric
	}
	return cmp.Or(cmp.Compare(b, a), strings.Compare(value, other)) < 0
}

// desiredShared returns the configs that a route sets on a shared topic. It omits the configs that only other routes ask
// for, unless they protect records. A forged need can therefore not make this route set arbitrary configs.
func (p Policy) desiredShared(own Need) map[string]string {
	merged := Merge(append([]Need{own}, p.others...))
	maps.DeleteFunc(merged, func(key, _ string) bool {
		return own.Configs[key] == "" && !slices.Contains(CopiedKeys(), key)
	})
	return merged
}

// sharedConflicts converts the conflicts that a route would have as the only writer. A shared topic keeps more than some
// of its sources by design, and a value that resolves a conflict must suit the other writers too.
func (p Policy) sharedConflicts(alone []Conflict, sources []Source, target Target) []Conflict {
	shared := comparison{policy: Policy{Exclude: p.Exclude}, want: p.Desired(sources, target), have: target.Configs}
	shared.compareCleanup()

	var found []Conflict
	for _, c := range Deleting(shared.found) {
		// The records of all routes count towards retention.bytes. A route reports the other limits only for its own
		// records.
		if c.Key == RetentionBytes || len(Deleting(alone)) > 0 {
			found = append(found, c)
		}
	}
	for _, c := range alone {
		if c.Effect == RejectsSome || c.Effect == RejectsAll {
			found = append(found, c)
		}
	}
	return found
}

// Raises returns the Changes that let a target topic keep and accept more records, if it has a conflict. They make the
// topic delete nothing earlier, so they are safe whatever other routes need.
func (p Policy) Raises(sources []Source, target Target) map[string]string {
	conflicting := map[string]bool{}
	for _, c := range p.Conflicts(sources, target) {
		if c.Effect != KeepsMore {
			conflicting[c.Key] = true
		}
	}
	if len(conflicting) == 0 {
		return nil
	}

	changes := p.Changes(sources, target)
	risky := Risky(target.Configs, changes)
	maps.DeleteFunc(changes, func(key, _ string) bool {
		return slices.Contains(risky, key) || !conflicting[key] && !LimitsRetention(key)
	})
	return changes
}

// Objector returns a need that forbids a change of a config that makes the topic delete earlier. Merge covers the needs
// that have a value for the config. A route without one relies on the value that the topic has now.
func Objector(needs []Need, key string) (Need, bool) {
	for _, need := range needs {
		if need.Hold || need.Configs[key] == "" {
			return need, true
		}
	}
	return Need{}, false
}

// WithoutSynced returns a copy of configs without those that the policy copies or overrides.
func (p Policy) WithoutSynced(configs map[string]string) map[string]string {
	rest := With(configs, nil)
	maps.DeleteFunc(rest, func(key, _ string) bool {
		return slices.Contains(CopiedKeys(), key) || slices.Contains(p.Include, key) || p.Overrides[key] != ""
	})
	return rest
}

// AnyCreated reports whether one of the needs says that a route has created the topic.
func AnyCreated(needs []Need) bool {
	return slices.ContainsFunc(needs, func(n Need) bool { return n.Created })
}

// AnyManages reports whether one of the needs belongs to a route that may change the topic.
func AnyManages(needs []Need) bool {
	return slices.ContainsFunc(needs, func(n Need) bool { return n.Created || n.ExistingTopics })
}

// LooksCreated reports whether the configs that are set on a topic suggest that a route has created it.
func LooksCreated(set map[string]string) bool {
	unlimitedAge := set[TimestampBeforeMaxMs] == Unlimited || set[TimestampDifferenceMaxMs] == Unlimited
	return unlimitedAge || set[TimestampType] == "CreateTime" && set[DeleteRetentionMs] != ""
}
