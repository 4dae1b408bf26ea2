package selection

import (
	"maps"
	"regexp"
	"slices"
	"strings"
)

// GroupsKey is how messages refer to the setting that selects the consumer groups to sync.
const GroupsKey = "route.sync.groups.include (--groups)"

// MaxGroupBytes is the length of the longest group name that a regular expression selects. Kafka lets a client choose
// names of 32 KB. Each round of group sync, the status and the report of a failover would have several copies of them.
//
// The value is Kafka's limit for topic names. It must be below the limit of usage.Clip. Otherwise a name that a gateway
// has shortened would count as selected.
const MaxGroupBytes = 249

// OwnGroup reports whether Causeway uses a group for lineage records, dead-letter replays or coordination.
func OwnGroup(name string) bool {
	return strings.HasPrefix(name, "__causeway.") || strings.HasPrefix(name, "causeway.dead-letters.") ||
		strings.HasPrefix(name, StatePrefix)
}

// Groups selects consumer groups by name. The zero value selects none.
type Groups struct {
	patterns         []string // the include patterns, split into their alternatives
	include, exclude Patterns
	outputs          map[string][]string // the topic patterns for each group pattern
}

// NewGroups compiles RE2 patterns that must match a whole name. It ignores invalid patterns, which the validation of
// the configuration reports. outputs is route.sync.groups.outputs.
func NewGroups(include, exclude []string, outputs map[string][]string) Groups {
	g := Groups{include: CompileAll(include), exclude: CompileAll(exclude), outputs: outputs}
	for _, pattern := range include {
		g.patterns = append(g.patterns, alternatives(pattern)...)
	}
	return g
}

// Enabled reports whether there is an include pattern.
func (g Groups) Enabled() bool { return len(g.include) > 0 }

// Selects reports whether a group is synced. Causeway's own groups are never synced.
func (g Groups) Selects(group string) bool {
	if g.TooLong(group) {
		return false
	}
	return !OwnGroup(group) && g.include.Match(group) && !g.exclude.Match(group)
}

// Excludes reports whether an exclude pattern matches a group. Such a group stays at its site, and is not reported.
func (g Groups) Excludes(group string) bool { return g.exclude.Match(group) }

// Named reports whether an include pattern names a group literally.
func (g Groups) Named(group string) bool {
	return slices.ContainsFunc(g.patterns, func(pattern string) bool {
		return pattern == group || len(pattern) > len(group) && pattern == regexp.QuoteMeta(group)
	})
}

// TooLong reports whether the name of a group exceeds MaxGroupBytes, and no include pattern names the group literally.
func (g Groups) TooLong(group string) bool { return len(group) > MaxGroupBytes && !g.Named(group) }

// Outputs returns the patterns of the topics that a group writes, in any order.
func (g Groups) Outputs(group string) (topics []string) {
	for pattern, outputs := range g.outputs {
		if len(Matching(pattern, []string{group})) > 0 {
			topics = append(topics, outputs...)
		}
	}
	return topics
}

// Names returns the selected groups that a pattern names literally. Brokers do not list a group that the principal may
// not describe, so only a request for the name reveals a missing ACL.
func (g Groups) Names() (names []string) {
	for _, pattern := range g.patterns {
		if name, ok := literal(pattern); ok && g.Selects(name) {
			names = append(names, name)
		}
	}
	return names
}

// Check returns the include patterns, and the group patterns of the outputs, that select none of the given source groups.
func (g Groups) Check(groups []string) (problems []Problem) {
	groups = slices.DeleteFunc(slices.Clone(groups), g.TooLong)
	for i, pattern := range slices.Concat(g.patterns, slices.Sorted(maps.Keys(g.outputs))) {
		found := Matching(pattern, groups)
		if slices.ContainsFunc(found, g.Selects) {
			continue
		}
		problem := Problem{
			Key: GroupsKey, Text: pattern,
			Reason: "matches only consumer groups that are excluded",
		}
		if i >= len(g.patterns) {
			problem.Key = "route.sync.groups.outputs"
		}
		if len(found) == 0 {
			problem.Reason = "matches no consumer group on the source that the principal may describe"
			problem.Hint = strings.Replace(patternHint(pattern, groups), "topic names", "group names", 1)
		}
		problems = append(problems, problem)
	}
	return problems
}
