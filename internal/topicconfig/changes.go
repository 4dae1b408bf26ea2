package topicconfig

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Changes returns the desired configs whose effective values on an existing target topic are different.
func (p Policy) Changes(sources []Source, target Target) map[string]string {
	changes := p.Desired(sources, target)
	maps.DeleteFunc(changes, func(key, want string) bool {
		have, known := target.Configs[key]
		if !known { // an old target lacks some of the copied configs; only a config that the user named is attempted
			return p.Overrides[key] == "" && !slices.Contains(p.Include, key)
		}
		return sameValue(have, want)
	})
	return changes
}

// sameValue reports whether two spellings mean the same. A broker returns the value that it has parsed, such as 0.5 for
// 0.50. Comparing the text would alter such a config again in every round.
func sameValue(a, b string) bool {
	normalize := func(value string) []string {
		value = strings.ToLower(strings.ReplaceAll(value, " ", ""))
		if n, err := strconv.ParseInt(value, 10, 64); err == nil {
			value = strconv.FormatInt(max(n, -1), 10)
		} else if f, err := strconv.ParseFloat(value, 64); err == nil {
			value = strconv.FormatFloat(f, 'f', -1, 64)
		}
		return slices.Sorted(strings.SplitSeq(value, ","))
	}
	return slices.Equal(normalize(a), normalize(b))
}

// Destructive returns the sorted keys of the changes that make a topic delete data earlier than it does now. Applying
// all other changes together is safe.
func Destructive(current, changes map[string]string) (keys []string) {
	deletes := func(changed map[string]string) bool {
		before := []Source{{Partitions: 1, Configs: current}}
		return len(Deleting(Policy{}.Conflicts(before, Target{Partitions: 1, Configs: With(current, changed)}))) > 0
	}
	// Two changes can be harmless separately and destructive together, so each one is added to the earlier ones. The
	// reverse order of the keys tries a longer retention before the cleanup.policy that may need it.
	safe := map[string]string{}
	for _, key := range slices.Backward(slices.Sorted(maps.Keys(changes))) {
		if safe[key] = changes[key]; deletes(safe) {
			delete(safe, key)
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// With returns a copy of configs with the changes applied.
func With(configs, changes map[string]string) map[string]string {
	changed := make(map[string]string, len(configs))
	maps.Copy(changed, configs)
	maps.Copy(changed, changes)
	return changed
}
