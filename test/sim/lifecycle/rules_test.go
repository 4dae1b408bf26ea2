package lifecycle

// This file draws route.topics.rules, and names the topics accordingly.

import (
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
)

// sourcePrefix starts the names on the cluster a that a rule changes.
const sourcePrefix = "prod."

// mappedTopic is the copy of t2 with the option "mapping".
const mappedTopic = "mapped.t2"

// prefixOptions give topics a prefix on the cluster a. A scenario has at most one of them.
var prefixOptions = []option{
	{"prefix-removed", 10},  // from all topics
	{"prefix-replaced", 10}, // by the name of the target cluster
	// Only t1 has the prefix. The rules alone then do not show whether t1 on the cluster b is the copy of prod.t1 or of t1.
	{"prefix-of-t1-removed", 15},
}

// ruleOptions change which rules have the settings that other options ask for.
var ruleOptions = []option{
	{"configs-of-t1", 30},  // only t1 gets the overrides
	{"shadowed-rules", 30}, // a last rule has other values for all settings that earlier rules have
}

// withRules varies the rules of a scenario. It has its own random numbers, so it does not change the steps of a seed.
func withRules(s scenario, seed uint64) scenario {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 4)), scenario: s}
	if s.has("gateway") { // the running clients know only one name of a topic
		return s
	}

	for _, o := range prefixOptions {
		if g.chance(o.percent) {
			g.require(o.name)
			break
		}
	}
	if g.has("acls") { // a prefixed ACL of the oracle must cover the same topics on both clusters
		g.exclude("prefix-of-t1-removed")
	}
	g.choose(ruleOptions)
	if g.sharesTarget() || len(g.overrides()) == 0 { // merged topics need the same configs
		g.exclude("configs-of-t1")
	}
	if g.has("existing-compacts") && g.has("standby-compacts") { // without the override, the mirror refuses the existing t2
		g.exclude("configs-of-t1")
	}
	slices.Sort(g.options)
	return g.scenario
}

// overridesOf returns the overrides that the rules have for a topic.
func (w *world) overridesOf(t *topic) map[string]string {
	if w.has("configs-of-t1") && t != w.topics[0] {
		return nil
	}
	return w.overrides()
}

// hasPrefix reports whether the name of a topic on the cluster a has the sourcePrefix.
func (w *world) hasPrefix(t *topic) bool {
	return w.hasAny("prefix-removed", "prefix-replaced") || w.has("prefix-of-t1-removed") && t == w.topics[0]
}

func (w *world) nameOn(s *site, t *topic) string {
	switch {
	case s == w.sites[0] && w.hasPrefix(t):
		return sourcePrefix + t.name
	case s == w.sites[0]:
		return t.name
	case w.has("fan-in") && t == w.topics[1]:
		return w.nameOn(s, w.topics[0])
	case w.has("mapping") && t == w.topics[1]:
		return mappedTopic
	case w.has("prefix-replaced"):
		return "b." + t.name
	case w.hasPrefix(t):
		return t.name
	case w.has("rename-matching"):
		return "to-b." + t.name
	case w.has("rename"):
		return "copy." + t.name
	}
	return t.name
}

// modelName returns the name of a topic without its prefix.
func modelName(topic string) string { return topic[strings.LastIndex(topic, ".")+1:] }

// patternOf returns the pattern that matches the given topics on the cluster a.
func (w *world) patternOf(topics ...*topic) string {
	names := make([]string, len(topics))
	for i, t := range topics {
		names[i] = regexp.QuoteMeta(w.nameOn(w.sites[0], t))
	}
	return strings.Join(names, "|")
}

// includePatterns returns route.topics.include.
func (w *world) includePatterns() []string {
	switch {
	case !w.has("pattern") && w.topics[1].unselected:
		return []string{w.patternOf(w.topics[0])}
	case !w.has("pattern"):
		return []string{w.patternOf(w.topics[0]), w.patternOf(w.topics[1])}
	case w.has("prefix-of-t1-removed"):
		return []string{`(prod\.)?t.*`}
	case w.hasPrefix(w.topics[0]):
		return []string{`prod\.t.*`}
	}
	return []string{"t.*"}
}

// excludePatterns returns route.topics.exclude.
func (w *world) excludePatterns() []string {
	if w.has("pattern") && w.topics[1].unselected {
		return []string{w.patternOf(w.topics[1])}
	}
	return []string{}
}

// rules returns route.topics.rules.
func (w *world) rules() []section {
	all := w.renameRules()
	both := w.patternOf(w.topics[:2]...) // a rule for t3 would be reported until that topic exists
	records := w.recordSettings()
	if len(records) > 0 {
		records["match"] = both
		all = append(all, records)
	}

	configured := ".*"
	if w.has("configs-of-t1") {
		configured = w.patternOf(w.topics[0])
	}
	if len(w.overrides()) > 0 {
		all = append(all, section{"match": configured, "configs": w.overrides()})
	}
	if !w.has("shadowed-rules") {
		return all
	}

	// These settings would destroy the copy if they applied.
	if len(w.overrides()) > 0 {
		configs := map[string]string{retentionMs: "1", retentionBytes: "1", "max.message.bytes": "1"}
		shadowed := section{}
		for key := range w.overrides() {
			if configs[key] != "" {
				shadowed[key] = configs[key]
			}
		}
		all = append(all, section{"match": configured, "configs": shadowed, "limits": section{}})
	}
	if records["filter"] != nil {
		all = append(all, section{"match": both, "filter": section{"key": section{"matches": "^nothing$"}}})
	}
	return all
}

func (w *world) renameRules() []section {
	all := []section{}
	second := w.topics[1]
	switch {
	case w.has("fan-in"):
		all = append(all, section{"match": w.patternOf(w.topics[:2]...), "rename": w.nameOn(w.sites[1], second)})
	case w.has("mapping"):
		all = append(all, section{"match": w.patternOf(second), "rename": mappedTopic})
	}

	switch {
	case w.has("prefix-replaced"):
		all = append(all, section{"match": `prod\.(t.*)`, "rename": "{target}.$1"})
	case w.hasPrefix(w.topics[0]):
		all = append(all, section{"match": `prod\.(.*)`, "rename": "$1"})
	}
	return all
}

// recordSettings returns the filter and the transform of the topics t1 and t2.
func (w *world) recordSettings() section {
	settings := section{}
	for _, one := range []configKey{
		{"key-filter", "filter.key.matches", "^k[^3]$"},
		{"header-filter", "filter.header", section{"name": audienceHeader, "matches": "public"}},
		{"drop-tombstones", "filter.tombstones", "drop"},
		{"add-headers", "transform.add_headers.origin", "a"},
	} {
		if w.has(one.option) {
			settings.set(one.key, one.value)
		}
	}
	return settings
}

// reloadedRules returns the rules after a reload. They add a rate limit that the scenario cannot reach.
func (w *world) reloadedRules(patterns []string) []section {
	if len(patterns) == 0 {
		return w.rules()
	}
	return append(w.rules(), section{"match": ".*", "limits": section{"records_per_second": 1_000_000 + len(w.steps)}})
}
