package config

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
)

// Validate validates the topics and the policies of the route. File.ValidateRoute validates its clusters.
func (r *Route) Validate() error {
	_, codecErr := r.Codecs()
	filter, filterErr := r.Filter()
	_, ignoreErr := r.Readiness.Ignored()
	errs := []error{
		TopicErrors(r.Topics.Validate()),
		inSection("route.sync.configs", r.Sync.Configs.Validate()),
		validateRuleConfigs(r),
		validateKeys("route", &r.RouteSection),
		validateCombinations(r),
		codecErr,
		filterErr,
		ignoreErr,
		r.Sync.Groups.validate(),
		validateSchemaSync(r),
		validateRegistryTopic(r, &filter),
		validateStart(r.Start),
		validatePolicies(r.On),
		validateDeadLetter(r.DeadLetter.Topic),
		validateProgressGroup(r.ProgressGroup),
		validateNamePart(Setting{Key: "route.source.name", Flag: "source-name"}, r.Source.Name),
		validateNamePart(Setting{Key: "route.target.name", Flag: "target-name"}, r.Target.Name),
		validateNamePart(Setting{Key: "route.id"}, r.ID),
		validateTargetNames(r),
	}
	return errors.Join(errs...)
}

// validateNamePart validates a part of the route's identity, which is written as @SOURCE@TARGET@ID.
func validateNamePart(setting Setting, value string) error {
	if value == "" || strings.ContainsAny(value, "@/ ") {
		return &ValueError{Setting: setting, Value: value, Reason: "must not be empty or contain @, / or spaces"}
	}
	return nil
}

// validateTargetNames rejects a route that would write to an internal topic, or to its own source topics.
func validateTargetNames(cfg *Route) error {
	topics := &cfg.Topics
	if topics.MappingFile != "" { // the file can give any topic another name
		return nil
	}

	var errs []error
	rules := cfg.HandlerWithoutFile()
	for _, topic := range selection.Literals(topics.Include) {
		_, err := rules.Topic(topic)
		invalid, found := errors.AsType[*handler.MappingError](err)
		if found && invalid.Value != topic && !topics.Reversed() && selection.InternalTarget(invalid.Value) {
			errs = append(errs, InvalidValue("route.topics."+invalid.Key, invalid.Value,
				"is the target name of topic "+topic+", and "+selection.ReasonInternalTarget))
		}
	}

	keepsNames := cfg.UniformRenamePattern() == "{topic}"
	if keepsNames && SameCluster(cfg.Source, cfg.Target) {
		errs = append(errs, &ValueError{
			Setting: Setting{Key: "route.target", Flag: "target"},
			Value:   strings.Join(cfg.Target.Bootstrap, ","),
			Reason: "is the same cluster as the source, so each topic would be mirrored onto itself; " +
				"use another target or set route.topics.rename",
		})
	}
	return errors.Join(errs...)
}

// validateCombinations rejects the route settings that are valid alone, but not together.
func validateCombinations(cfg *Route) error {
	const atLeastOnce, dropLoops = "route.delivery: at-least-once", "route.loops: drop"
	var errs []error
	conflict := func(both bool, key, value, other, why string) {
		if both {
			errs = append(errs, InvalidValue(key, value, "cannot be combined with "+other+", because "+why))
		}
	}
	drop := cfg.Loops == LoopsDrop
	existing := cfg.Sync.Configs.ExistingTopics
	conflict(drop && cfg.AtLeastOnce(), "route.loops", LoopsDrop, atLeastOnce,
		"a target topic with an old message format would then silently remove the provenance header")
	conflict(drop && cfg.On["foreign_writer"] == "halt", "route.loops", LoopsDrop, "route.on.foreign_writer: halt",
		"other producers write to both clusters in a two-way mirror")
	conflict(cfg.PreserveOffsets && cfg.AtLeastOnce(), "route.preserve_offsets", "true", atLeastOnce,
		"a record that is stored twice shifts all later offsets")
	conflict(cfg.PreserveOffsets && drop, "route.preserve_offsets", "true", dropLoops,
		"the opposite route would copy the filler records, and offsets differ when producers write to both clusters")
	conflict(existing && drop, "route.sync.configs.existing_topics", "true", dropLoops,
		"config sync never changes a topic that has another writer")
	if existing && !cfg.Sync.Configs.Enabled {
		errs = append(errs, InvalidValue("route.sync.configs.existing_topics", "true",
			"has no effect, because route.sync.configs.enabled is false"))
	}
	return errors.Join(errs...)
}

// validate validates route.sync.groups.
func (g GroupSync) validate() error {
	_, includeErr := compilePatterns("route.sync.groups.include", selection.GroupNames, g.Include)
	_, excludeErr := compilePatterns("route.sync.groups.exclude", selection.GroupNames, g.Exclude)
	writers := slices.Sorted(maps.Keys(g.Outputs))
	_, writersErr := compilePatterns("route.sync.groups.outputs", selection.GroupNames, writers)
	errs := []error{includeErr, excludeErr, writersErr}
	for _, group := range writers {
		key := "route.sync.groups.outputs." + group
		_, err := compilePatterns(key, selection.TopicNames, g.Outputs[group])
		errs = append(errs, err)
		if len(g.Outputs[group]) == 0 {
			errs = append(errs, InvalidValue(key, "[]", "must list the patterns of the topics that the groups write"))
		}
	}
	if len(g.Include) == 0 && len(g.Exclude) > 0 {
		errs = append(errs, groupSyncOff("route.sync.groups.exclude", g.Exclude))
	} else if len(g.Include) == 0 && len(writers) > 0 {
		errs = append(errs, groupSyncOff("route.sync.groups.outputs", writers))
	}
	return errors.Join(errs...)
}

// groupSyncOff returns the error for a key that is set although the route syncs no groups.
func groupSyncOff(key string, values []string) error {
	return &ValueError{
		Setting: SettingOf(key),
		Value:   strings.Join(values, ","),
		Reason:  `has no effect, because group sync is off; set %s, for example to ".*"`,
		related: SettingOf("route.sync.groups.include"),
	}
}

// validateProgressGroup rejects names that were probably not meant as a group name, and the names of lineage records.
func validateProgressGroup(name string) error {
	const key = "route.progress_group"
	switch {
	case name == "true" || name == "false" || name != strings.TrimSpace(name) || len(name) > 255:
		return InvalidValue(key, name,
			"must be the name of a consumer group, such as causeway-sjc1-dca1, with at most 255 characters")
	case strings.HasPrefix(name, "__"):
		return InvalidValue(key, name, "must not start with __, which is reserved for internal groups")
	}
	return nil
}

// TopicErrors adds the full keys and their flags to the errors of a handler configuration.
func TopicErrors(err error) error {
	return mapErrors(err, func(err error) error {
		if keyErr, ok := errors.AsType[*handler.ConfigError](err); ok && keyErr.Key == "rename" {
			return InvalidValue("route.topics.rename", keyErr.Value, keyErr.Reason)
		}
		return inSection("route.topics", err)
	})
}

// validateDeadLetter validates the name template of dead-letter topics by substituting an example topic name.
func validateDeadLetter(topic string) error {
	name := strings.ReplaceAll(topic, "{topic}", "t")
	if !plainName.MatchString(name) || name == "." || name == ".." || topic == "{topic}" {
		return InvalidValue("route.dead_letter.topic", topic,
			"must be a valid topic name that differs from the source topic; {topic} is replaced with the source topic")
	}
	if selection.InternalTarget(name) {
		return InvalidValue("route.dead_letter.topic", topic, selection.ReasonInternalTarget)
	}
	return nil
}

func validatePolicies(on map[string]string) error {
	known := route.Policies()
	var errs []error
	for _, key := range sortedKeys(on) {
		can, ok := known[key]
		switch {
		case !ok:
			errs = append(errs, InvalidValue("route.on."+key, on[key],
				"unknown key; valid keys are "+strings.Join(sortedKeys(known), ", ")))
		case !slices.Contains(can, on[key]):
			errs = append(errs, InvalidValue("route.on."+key, on[key], "must be one of "+strings.Join(can, ", ")))
		}
	}
	return errors.Join(errs...)
}

// validateStart accepts earliest, latest, target, group:NAME, a time or a positive duration.
func validateStart(text string) error {
	if text == "earliest" || text == "latest" || text == "target" {
		return nil
	}
	if group, found := route.StartGroup(text); found {
		if group == "" || group != strings.TrimSpace(group) {
			return InvalidValue("route.start", text, "must have the name of a consumer group after the colon, without spaces around it")
		}
		return nil
	}
	if _, err := time.Parse(time.RFC3339, text); err == nil {
		return nil
	}
	if d, err := time.ParseDuration(text); err == nil && d > 0 {
		return nil
	}
	return InvalidValue("route.start", text,
		"must be earliest, latest, target, group:NAME, a time (RFC 3339) or a duration such as 24h")
}
