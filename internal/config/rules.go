package config

import (
	"errors"
	"regexp"
	"strings"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
)

// RuleKey returns the full config key of a setting of a rule. An empty setting stands for the whole rule.
func RuleKey(index int, setting string) string {
	return strings.TrimSuffix("route.topics."+handler.RuleKey(index)+"."+setting, ".")
}

// validateRuleConfigs validates the topic configs of the rules. Package handler validates their other settings.
func validateRuleConfigs(r *Route) error {
	var errs []error
	for i := range r.Topics.Rules {
		configs := r.Topics.Rules[i].Configs
		for _, key := range sortedKeys(configs) {
			if reason := r.Sync.Configs.InvalidOverride(key, configs[key]); reason != "" {
				errs = append(errs, InvalidValue(RuleKey(i, "configs."+key), configs[key], reason))
			}
		}
	}
	return errors.Join(errs...)
}

// RulesByKey splits the settings of the rules among the keys of a fingerprint.
func (t Topics) RulesByKey() map[string][]handler.Rule {
	return map[string][]handler.Rule{
		route.KeyRenames: withOnly(t.Rules, func(r *handler.Rule) handler.Rule { return handler.Rule{Rename: r.Rename} }),
		route.KeyFilters: withOnly(t.Rules, recordSettings),
		route.KeyRules:   withOnly(t.Rules, topicSettings),
	}
}

// withOnly returns the rules with some of their settings, and without the rules that have none of those.
func withOnly(rules []handler.Rule, settings func(*handler.Rule) handler.Rule) (reduced []handler.Rule) {
	for i := range rules {
		rule := settings(&rules[i])
		rule.Match = rules[i].Match
		if len(rule.Settings()) > 0 {
			reduced = append(reduced, rule)
		}
	}
	return reduced
}

// topicSettings selects the settings that a run-time route takes from the route that it is like.
func topicSettings(r *handler.Rule) handler.Rule {
	return handler.Rule{Shared: r.Shared, Configs: r.Configs, ReplicationFactor: r.ReplicationFactor, Limits: r.Limits}
}

// recordSettings selects the settings that a run-time route must not bypass.
func recordSettings(r *handler.Rule) handler.Rule {
	return handler.Rule{Filter: r.Filter, Transform: r.Transform}
}

// reverseSettings selects the settings that a reverse direction must know or undo.
func reverseSettings(r *handler.Rule) handler.Rule {
	return handler.Rule{Rename: r.Rename, Shared: r.Shared, Configs: r.Configs}
}

// validateMapping validates route.Spec.Mapping. A grant covers only the names that it has literally.
func validateMapping(mapping map[string]string) error {
	var errs []error
	for _, source := range sortedKeys(mapping) {
		if !plainName.MatchString(source) || !plainName.MatchString(mapping[source]) {
			errs = append(errs, InvalidValue("mapping", source+"="+mapping[source],
				`must have two topic names, which consist of letters, digits, ".", "_" and "-"`))
		}
	}
	return errors.Join(errs...)
}

// mappingRules converts route.Spec.Mapping to rules.
func mappingRules(mapping map[string]string) (rules []handler.Rule) {
	for _, source := range sortedKeys(mapping) {
		rules = append(rules, handler.Rule{Match: regexp.QuoteMeta(source), Rename: mapping[source]})
	}
	return rules
}

// fixedNames summarizes the rules as a route.Spec.Mapping. It has the topics that are listed with a plain name.
func fixedNames(rules []handler.Rule) (mapping map[string]string) {
	for i := range rules {
		for _, source := range selection.Literals([]string{rules[i].Match}) {
			if !plainName.MatchString(rules[i].Rename) || mapping[source] != "" {
				continue
			}
			if mapping == nil {
				mapping = map[string]string{}
			}
			mapping[source] = rules[i].Rename
		}
	}
	return mapping
}
