package mirrormaker2

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/kafka/javaprops"
)

const (
	transformsPackage = "org.apache.kafka.connect.transforms."
	predicatesPackage = transformsPackage + "predicates."
)

var (
	// keepsTopic matches the transformations of Apache Kafka that never change the topic of a record.
	keepsTopic = regexp.MustCompile(`^(Cast|DropHeaders|ExtractField|Filter|Flatten|HeaderFrom|HoistField|InsertField|` +
		`InsertHeader|MaskField|ReplaceField|SetSchemaMetadata|TimestampConverter|ValueToKey)(\$\w+)?$`)
	// providerReference matches ${provider:key}. Without the colon, it is a named group in a replacement.
	providerReference = regexp.MustCompile(`\$\{[^}]*:[^}]*\}`)
)

// stage is a RegexRouter in the chain of transformations.
type stage struct {
	key       string // of its regex
	router    *router
	predicate *router // nil if the router applies to all records
	negate    bool
}

// propertyError is the reason why a property cannot be converted.
type propertyError struct {
	key    string
	reason error
}

func (e *propertyError) Error() string { return e.reason.Error() }

// convertRouters changes the names in a topics section to those that the RegexRouter transformations produce. prefix is
// what the replication policy puts before each name, which happens before the transformations.
func (f flow) convertRouters(section *topics, prefix string) {
	stages, err := f.stages()
	if err == nil && (len(stages) == 0 || section.Rename == rewriteTag) {
		return
	}
	var names naming
	if err == nil {
		names, err = f.names(section, prefix, stages)
	}
	if invalid, ok := errors.AsType[*propertyError](err); ok {
		f.note(Unconverted, invalid.key, invalid.Error()+"; replace "+rewriteTag+" in topics.rename, and add topics.rules, "+
			"so that each topic gets the name that has its records now (see docs/guides/routes.md#topic-rules)")
		section.Rename = rewriteTag
		return
	}

	key := f.get("", "transforms").key
	if err := names.validate(); err != nil { // the invalid rule keeps Causeway from starting
		f.note(Unconverted, key, "Causeway rejects the equivalent "+err.Error()+". You can also remove the rule if it "+
			"matches none of your topics, or list the topics by name and import the file again")
	} else if !names.reversible() {
		f.note(Difference, key, "a rename drops a part of the name, so its topics are copy-only and have no cutover; "+
			"to avoid that, list the topics by name and import the file again")
	}
	policy := prefix + wholeName
	if names.rename == policy && len(names.rules) == 0 {
		f.note(Difference, key, "no RegexRouter changes a name; a router gets the name after the replication policy, "+policy)
		return
	}

	if names.rename != policy {
		section.Rename = names.rename
	}
	section.Rules = names.rules
	f.note(Difference, key, "RegexRouter moved only the records: MirrorMaker 2 created topics, synced their configs and "+
		"ACLs, and translated offsets under the names "+policy+". Causeway does all that for the topics that have the "+
		"records, so it may change their configs and add partitions; run `causeway check` first. A topic is not copied if a "+
		"reversible rule gives it the name of another topic's copy")
}

// names returns the names that the stages produce. It may change the include patterns to the exact names.
func (f flow) names(section *topics, prefix string, stages []stage) (naming, error) {
	general, err := applyStages([]renaming{{rest: anything, name: prefix + "$1"}}, prefix, stages)
	if err == nil && general.reversible() {
		return general, nil
	}

	// A router that no reversible rule can express may still have a simple effect on the topics that the flow selects.
	selected, include := selectedNames(section.Include, prefix)
	specific, specificErr := applyStages(selected, prefix, stages)
	if specificErr != nil || !specific.reversible() {
		return general, err
	}
	section.Include = include
	f.note(Difference, f.get("", "topics").key, "the names of RegexRouter are converted only for these topics, and a dot in "+
		"a listed name now matches only a dot; check topics.rename and topics.rules when you add topics")
	return specific, nil
}

// stages returns the RegexRouter transformations in their order, and adds notes for the others.
func (f flow) stages() (stages []stage, err error) {
	list := f.get("", "transforms")
	f.get("", "predicates") // a transformation names its predicate itself
	var errs []error
	for _, alias := range javaprops.SplitList(list.value) {
		base := "transforms." + alias + "."
		class, classErr := f.required(base + "type")
		switch name := strings.TrimPrefix(class.value, transformsPackage); {
		case classErr != nil:
			errs = append(errs, &propertyError{list.key, fmt.Errorf("%stype %w", base, classErr)})
		case name == "RegexRouter":
			next, stageErr := f.stage(base)
			stages = append(stages, next)
			errs = append(errs, stageErr)
		case keepsTopic.MatchString(name):
			f.note(Unconverted, class.key, "Connect transformations cannot be run; see filter and transform in topics.rules. "+
				"`start: target` cannot find a record that a transformation has changed")
		default:
			errs = append(errs, &propertyError{class.key, errors.New("the class cannot be run, and may change records and topic names")})
		}
	}
	return stages, errors.Join(errs...)
}

// stage parses one RegexRouter. base is the prefix of its properties.
func (f flow) stage(base string) (stage, error) {
	regex, regexErr := f.required(base + "regex")
	replacement, replacementErr := f.required(base + "replacement")
	parsed := stage{key: regex.key, negate: f.own(base + "negate").isTrue()}
	var predicateErr error
	parsed.predicate, predicateErr = f.predicate(f.own(base + "predicate"))
	if err := errors.Join(regexErr, replacementErr, predicateErr); err != nil {
		return parsed, err
	}

	var err error
	if parsed.router, err = newRouter(regex.value); err != nil {
		return parsed, &propertyError{regex.key, err}
	}
	if err = parsed.router.setReplacement(replacement.value); err != nil {
		return parsed, &propertyError{replacement.key, err}
	}
	return parsed, nil
}

// predicate returns a router that matches the same names as a predicate and does not change them, or nil if there is no
// predicate.
func (f flow) predicate(alias setting) (*router, error) {
	if alias.value == "" {
		return nil, nil
	}
	base := "predicates." + alias.value + "."
	if class := f.own(base + "type"); strings.TrimPrefix(class.value, predicatesPackage) != "TopicNameMatches" {
		return nil, &propertyError{alias.key, errors.New("only the predicate TopicNameMatches can be converted, " +
			"because all records of a topic go to one target topic")}
	}
	pattern, err := f.required(base + "pattern")
	if err != nil {
		return nil, err
	}
	matcher, err := newRouter(pattern.value)
	if err != nil {
		return nil, &propertyError{pattern.key, err}
	}
	return matcher, nil
}

// own returns a property of the flow itself. A dedicated cluster passes a global property to its connectors only if they
// define it, and they do not define the properties of a transformation.
func (f flow) own(name string) setting {
	key := f.prefix() + name
	value, set := f.properties[key]
	f.used[key] = true
	return setting{key, strings.TrimSpace(value), set}
}

// required is like own, and returns an error if the value is unknown.
func (f flow) required(name string) (setting, error) {
	found := f.own(name)
	_, global := f.properties[name]
	switch {
	case !found.set && global:
		return found, &propertyError{name, errors.New("has no effect without the prefix " + f.prefix())}
	case !found.set:
		return found, &propertyError{found.key, errors.New("is missing")}
	case providerReference.MatchString(found.value):
		return found, &propertyError{found.key, errors.New("comes from a config provider")}
	}
	return found, nil
}

// naming holds the values of topics.rename and topics.rules.
type naming struct {
	rename string
	rules  []handler.Rule
}

// validate returns the first error with which Causeway rejects the names.
func (n naming) validate() error {
	err := handler.Config{Rename: n.rename, Rules: n.rules}.Validate()
	if first, ok := errors.AsType[*handler.ConfigError](err); ok {
		return fmt.Errorf("topics.%w", first)
	}
	return err
}

// reversible reports whether the names are valid, and whether a failback can restore the names on the source.
func (n naming) reversible() bool {
	names, err := handler.New(handler.Config{Rename: n.rename, Rules: n.rules}, "source", "target")
	return err == nil && names.Reversible()
}

// applyStages applies the transformations to the names that the replication policy has produced.
func applyStages(renamings []renaming, prefix string, stages []stage) (naming, error) {
	for _, s := range stages {
		var next []renaming
		for _, r := range renamings {
			results, err := s.apply(r)
			if err != nil {
				return naming{}, &propertyError{s.key, err}
			}
			next = append(next, results...)
		}
		renamings = withoutUnreachable(next)
	}
	return newNaming(renamings, prefix+wholeName), nil
}

// apply returns the renamings that replace r after the stage.
func (s stage) apply(r renaming) ([]renaming, error) {
	if s.predicate == nil {
		return s.router.route(r)
	}
	matched, all, err := s.predicate.matches(r)
	if err != nil {
		return nil, err
	}

	var results []renaming
	add := func(part renaming, routed bool) error {
		next := []renaming{part}
		if routed {
			next, err = s.router.route(part)
		}
		results = append(results, next...)
		return err
	}
	for _, part := range matched {
		if err = add(part, !s.negate); err != nil {
			return nil, err
		}
	}
	if !all {
		err = add(r, s.negate)
	}
	return results, err
}

// newNaming converts renamings, of which the first matching one applies. The last one becomes topics.rename if possible.
// Otherwise topics.rename is the fallback.
func newNaming(renamings []renaming, fallback string) naming {
	result := naming{rename: fallback}
	if len(renamings) > 0 && renamings[len(renamings)-1].template() != "" {
		result.rename = renamings[len(renamings)-1].template()
	}

	var needed []renaming
	for _, r := range slices.Backward(renamings) {
		if !r.follows(result.rename) || slices.ContainsFunc(needed, r.mayOverlap) {
			needed = append(needed, r)
		}
	}
	for _, r := range slices.Backward(needed) {
		result.rules = append(result.rules, r.rule())
	}
	return result
}
