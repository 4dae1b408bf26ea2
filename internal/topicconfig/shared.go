package topicconfig

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// DeclaredWriter returns why the configuration of a route expects another writer in a target topic, or "".
func DeclaredWriter(shared, dropLoops bool) string {
	switch {
	case shared:
		return "the topic is declared shared"
	case dropLoops:
		return "the route has loops: drop"
	}
	return ""
}

// SharedConflicts is Conflicts for a target topic that has another writer. Such a topic may keep more than the sources,
// and the values that resolve its conflicts delete no record that the topic keeps now.
func (p Policy) SharedConflicts(sources []Source, target Target) (found []Conflict) {
	for _, c := range p.Conflicts(sources, target) {
		switch {
		case c.Effect == KeepsMore:
		case c.Key == CleanupPolicy && KeepsLess(target.Configs, c.Key, c.Want, c.Value):
			found = append(found, p.keepEverything(c, target)...)
		default:
			found = append(found, c)
		}
	}
	return found
}

// keepEverything replaces the conflict between a compacted topic and one that deletes by retention. Either cleanup.policy
// would delete records of the other kind of topic, so the target topic needs no compaction and no retention limit.
func (p Policy) keepEverything(conflict Conflict, target Target) []Conflict {
	compared := comparison{policy: p, have: target.Configs}
	if Compacts(target.Configs) {
		conflict.Want = "delete"
		compared.found = append(compared.found, conflict)
	}
	for _, key := range []string{RetentionMs, RetentionBytes} {
		compared.atLeast(key, unlimited, DeletesEarlier, "deletes old records that a compacted topic keeps")
	}
	return compared.found
}

// Prerequisites returns the conflicts that an operator must resolve before a route writes its first record to a topic
// that has another writer. Mirrored records keep their timestamps, so the topic could delete them as soon as they arrive.
// A route without config sync has no prerequisites, because it leaves the configs to the operator.
func (p Policy) Prerequisites(sources []Source, target Target) []Conflict {
	if !p.Enabled {
		return nil
	}
	return Deleting(p.SharedConflicts(sources, target))
}

// Resolving returns the configs that resolve conflicts.
func Resolving(conflicts []Conflict) map[string]string {
	configs := make(map[string]string, len(conflicts))
	for _, c := range conflicts {
		configs[c.Key] = c.Want
	}
	return configs
}

// AlterCommand returns the command that sets configs on a topic.
func AlterCommand(bootstrap []string, topic string, configs map[string]string) string {
	var settings []string
	for _, key := range slices.Sorted(maps.Keys(configs)) {
		value := configs[key]
		if strings.Contains(value, ",") {
			value = "[" + value + "]"
		}
		settings = append(settings, key+"="+value)
	}
	return fmt.Sprintf("kafka-configs.sh --bootstrap-server %s --alter --topic %s --add-config '%s'",
		strings.Join(bootstrap, ","), topic, strings.Join(settings, ","))
}
