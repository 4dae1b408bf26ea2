package config

import (
	"errors"
	"strings"

	"github.com/causeway-mirror/causeway/internal/selection"
)

// SchemaSync selects more or fewer subjects for [schema sync](../guides/schema-registry.md). If both clusters have a
// schema_registry, the subjects of the mirrored topics are synced without any of these keys.
type SchemaSync struct {
	// Patterns (RE2) of further subjects to sync. A pattern must match the whole name on the route's source.
	Include []string `yaml:"include"`
	// Patterns of subjects that are not synced, even if they are included or belong to a mirrored topic.
	Exclude []string `yaml:"exclude"`
}

// SyncsSchemas reports whether the route copies schemas from the registry of its source to that of its target. Two
// clusters that share one registry need no sync.
func (r *Route) SyncsSchemas() bool {
	return r.hasBothRegistries() && r.Source.SchemaRegistry.Address() != r.Target.SchemaRegistry.Address()
}

func (r *Route) hasBothRegistries() bool {
	return r.Source.SchemaRegistry.Configured() && r.Target.SchemaRegistry.Configured()
}

// RegistryTopic is the topic in which a schema registry stores its schemas by default (kafkastore.topic).
const RegistryTopic = "_schemas"

// reasonOverwritesRegistry completes a sentence about a source topic. The target's registry applies every record of its
// topic, so mirrored records would replace its schemas and its mode, and bypass the conflict checks of schema sync.
const reasonOverwritesRegistry = "would overwrite the target's schema registry in topic " + RegistryTopic +
	", and schema sync copies the schemas instead"

// writesToRegistryTopic returns the function for Filter.overwritesRegistry.
func (r *Route) writesToRegistryTopic() func(name string) bool {
	if r.Topics.Reversed() { // the patterns of a reverse direction know each topic by its target name
		return func(name string) bool { return name == RegistryTopic }
	}
	rules, _ := r.Handler() // ValidateMapping reports the error
	if rules == nil {       // a controller may lack the mapping file
		rules = r.HandlerWithoutFile()
	}
	return func(name string) bool { return rules.TargetName(name) == RegistryTopic }
}

// validateRegistryTopic rejects a route that names a topic that would overwrite the target's registry. Such a topic is
// only skipped if a pattern matches it.
func validateRegistryTopic(cfg *Route, filter *Filter) error {
	if cfg.Topics.Reversed() { // a reverse direction need not copy all topics that the route names
		return nil
	}
	var errs []error
	for _, topic := range selection.Literals(cfg.Topics.Include) {
		if filter.Exclusion(topic) == reasonOverwritesRegistry {
			errs = append(errs, InvalidValue("route.topics.include", topic, reasonOverwritesRegistry+
				"; remove the topic, give it another target name, or remove schema_registry from the clusters"))
		}
	}
	return errors.Join(errs...)
}

// validateSchemaSync validates route.sync.schemas.
func validateSchemaSync(cfg *Route) error {
	const includeKey = "route.sync.schemas.include"
	schemas := cfg.Sync.Schemas
	names := selection.GroupNames // like those of groups, the names of subjects can have any character
	_, includeErr := compilePatterns(includeKey, names, schemas.Include)
	_, excludeErr := compilePatterns("route.sync.schemas.exclude", names, schemas.Exclude)
	errs := []error{includeErr, excludeErr}
	if len(schemas.Include) > 0 && !cfg.hasBothRegistries() {
		errs = append(errs, InvalidValue(includeKey, strings.Join(schemas.Include, ","),
			"has no effect, because schema sync is off; set schema_registry.url in both the source and the target cluster"))
	}
	return errors.Join(errs...)
}
