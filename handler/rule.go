package handler

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/causeway-mirror/causeway/internal/selection"
)

// Rule holds settings for the source topics that it matches. For each setting, the first matching rule that has it
// applies.
type Rule struct {
	// Match is a pattern (RE2) that must match the whole name of a source topic. A plain topic name matches only itself.
	Match string `yaml:"match"`
	// Rename is the name of the target topic. It can contain $1 to $9 for the groups of the pattern, {topic}, {source} and
	// {target}. If it drops a variable part of the name, or gives several topics one name, those topics are copy-only.
	Rename string `yaml:"rename,omitempty"`
	// Whether other routes or producers also write to the target topic, which makes the topic copy-only. It replaces
	// route.topics.shared.
	Shared *bool `yaml:"shared,omitempty"`
	// Topic configs, such as retention.ms, that the target topic gets instead of the source's values. Each
	// config counts as one setting.
	Configs map[string]string `yaml:"configs,omitempty"`
	// The replication factor with which the target topic is created; -1 uses the target's default.
	ReplicationFactor int `yaml:"replication_factor,omitempty"`

	Filter    *FilterConfig    `yaml:"filter,omitempty"`
	Transform *TransformConfig `yaml:"transform,omitempty"` // changes the records that the filter keeps
	// Limits are the rate limits of each topic on each worker. A limit that an operator sets at runtime takes
	// precedence.
	Limits *Limits `yaml:"limits,omitempty"`
}

// Settings returns the names of the settings that the rule has.
func (r *Rule) Settings() (names []string) {
	add := func(name string, has bool) {
		if has {
			names = append(names, name)
		}
	}
	add("rename", r.Rename != "")
	add("shared", r.Shared != nil)
	add("configs", len(r.Configs) > 0)
	add("replication_factor", r.ReplicationFactor != 0)
	add("filter", r.Filter != nil)
	add("transform", r.Transform != nil)
	add("limits", r.Limits != nil)
	return names
}

// RuleKey returns the config key of a rule, relative to route.topics.
func RuleKey(index int) string { return fmt.Sprintf("rules[%d]", index) }

// rule is a compiled Rule.
type rule struct {
	Rule

	index  int
	match  *selection.Pattern
	filter *filter
	// names are the topics that the rule lists. They are nil if the pattern has a wildcard or a repetition.
	names []string
	// A rule with a rename has one of these two.
	fixedName string
	renaming  *renaming
}

// compileRule validates a rule, and reports all errors at once. clusters fills in the cluster names.
func compileRule(index int, cfg Rule, clusters *strings.Replacer) (*rule, error) {
	compiled := &rule{Rule: cfg, index: index}
	errs := []error{compiled.compileMatch(), compiled.validateNumbers()}
	if compiled.match != nil && cfg.Rename != "" {
		errs = append(errs, compiled.compileRename(clusters))
	}
	if cfg.Filter != nil {
		var err error
		compiled.filter, err = newFilter(compiled.key("filter"), *cfg.Filter)
		errs = append(errs, err)
	}
	if cfg.Transform != nil {
		errs = append(errs, validateHeaders(compiled.key("transform.add_headers"), cfg.Transform.AddHeaders))
	}
	if len(cfg.Settings()) == 0 {
		errs = append(errs, &ConfigError{
			Key:    RuleKey(index),
			Value:  cfg.Match,
			Reason: "has no effect; set rename, shared, configs, replication_factor, filter, transform or limits",
		})
	}
	return compiled, errors.Join(errs...)
}

func (r *rule) key(setting string) string { return RuleKey(r.index) + "." + setting }

func (r *rule) compileMatch() (err error) {
	r.match, err = selection.TopicNames.Compile(selection.Exact(r.Match))
	if err != nil {
		return &ConfigError{Key: r.key("match"), Value: r.Match, Reason: err.Error()}
	}

	if names, finite := enumerate(r.match.Syntax()); finite {
		slices.Sort(names)
		r.names = slices.DeleteFunc(slices.Compact(names), func(name string) bool {
			return invalidNameReason(name) != "" || !r.match.MatchString(name)
		})
	}
	return nil
}

func (r *rule) compileRename(clusters *strings.Replacer) error {
	invalid := func(reason string) error { return &ConfigError{Key: r.key("rename"), Value: r.Rename, Reason: reason} }
	target := parseTemplate(clusters.Replace(r.Rename))
	groups := target.groups()

	switch name := target.example(); {
	case strings.ContainsAny(name, `{}$\`):
		return invalid("has a placeholder other than $1 to $9, {source}, {target} and {topic}")
	case invalidTargetReason(name) != "":
		return invalid("cannot produce a valid topic name: the result " + invalidTargetReason(name))
	case len(groups) > 0 && slices.Max(groups) > r.match.NumSubexp():
		return invalid(fmt.Sprintf("refers to $%d, but the pattern %q has no such group in parentheses",
			slices.Max(groups), r.Match))
	case len(groups) == 0 && r.names != nil:
		r.fixedName = name
	default:
		r.renaming = newRenaming(r.key("rename"), r.match, target)
	}
	return nil
}

func (r *rule) validateNumbers() error {
	var errs []error
	if r.ReplicationFactor < -1 || r.ReplicationFactor > math.MaxInt16 {
		errs = append(errs, &ConfigError{
			Key:    r.key("replication_factor"),
			Value:  strconv.Itoa(r.ReplicationFactor),
			Reason: fmt.Sprintf("must be between -1 and %d", math.MaxInt16),
		})
	}
	if r.Limits == nil {
		return errors.Join(errs...)
	}

	if rate := r.Limits.RecordsPerSecond; rate < 0 || math.IsNaN(rate) || math.IsInf(rate, 1) {
		errs = append(errs, &ConfigError{
			Key:    r.key("limits.records_per_second"),
			Value:  strconv.FormatFloat(rate, 'f', -1, 64),
			Reason: "must be a non-negative number; 0 = no limit",
		})
	}
	return errors.Join(errs...)
}

// ruleList holds the rules in their order. It finds the rules that list a topic without trying each of them, because a
// configuration may have one such rule for each of thousands of topics.
type ruleList struct {
	all      []*rule
	byName   map[string][]*rule
	patterns []*rule // the rules that are not in byName
}

func compileRules(configs []Rule, clusters *strings.Replacer) (*ruleList, error) {
	list := &ruleList{byName: map[string][]*rule{}}
	var errs []error
	for i := range configs {
		compiled, err := compileRule(i, configs[i], clusters)
		if err != nil {
			errs = append(errs, err)
			continue
		}

		list.all = append(list.all, compiled)
		for _, name := range compiled.names {
			list.byName[name] = append(list.byName[name], compiled)
		}
		if compiled.names == nil {
			list.patterns = append(list.patterns, compiled)
		}
	}
	return list, errors.Join(errs...)
}

// matching returns the rules that match a topic, in their order.
func (l *ruleList) matching(topic string) []*rule {
	found := slices.Clone(l.byName[topic])
	for _, r := range l.patterns {
		if r.match.MatchString(topic) {
			found = append(found, r)
		}
	}
	slices.SortFunc(found, func(a, b *rule) int { return a.index - b.index })
	return found
}

// firstWith returns the first of the rules that has a setting, or nil.
func firstWith(rules []*rule, has func(*rule) bool) *rule {
	if i := slices.IndexFunc(rules, has); i >= 0 {
		return rules[i]
	}
	return nil
}
