package status

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

// Ignore is an entry of route.readiness.ignore: an item of the inventory that the user has chosen not to protect. It covers
// only the ignorable reasons of its condition, so it never hides a fault of the route.
type Ignore struct {
	condition Type
	subjects  *regexp.Regexp // nil matches all subjects
}

// ParseIgnore parses CONDITION or CONDITION:PATTERN. The pattern (RE2) must match a whole subject.
func ParseIgnore(text string) (Ignore, error) {
	name, pattern, limited := strings.Cut(text, ":")
	pattern = strings.TrimSpace(pattern)
	ignore := Ignore{condition: Type(name)}
	if !ignore.condition.Ignorable() {
		return Ignore{}, notIgnorable(name)
	}
	if limited {
		if _, err := regexp.Compile(pattern); err != nil {
			return Ignore{}, fmt.Errorf("invalid pattern: %w", err)
		}
		var err error
		if ignore.subjects, err = regexp.Compile(`^(?:` + pattern + `)$`); err != nil || pattern == "" {
			return Ignore{}, errors.New("a pattern must follow the colon")
		}
	}
	return ignore, nil
}

// notIgnorable returns the error for a name that is not an ignorable condition.
func notIgnorable(name string) error {
	reason := Code(name).Entry()
	known := reason.Code == Code(name)
	if known && reason.Ignorable {
		return fmt.Errorf("%s is a reason; use its condition %s", name, reason.Type)
	}

	var valid []string
	for _, entry := range Types() {
		known = known || entry.Name == Type(name)
		if entry.Name.Ignorable() {
			valid = append(valid, string(entry.Name))
		}
	}
	problem := "only items of the inventory can be ignored"
	if !known {
		problem = "unknown condition" + yamlconf.DidYouMean(name, valid, "")
	}
	return errors.New(problem + " (the valid conditions are " + strings.Join(valid, ", ") + ")")
}

// OfTopics reports whether the pattern of the entry selects topics or partitions.
func (i Ignore) OfTopics() bool {
	return slices.ContainsFunc(Types(), func(e TypeEntry) bool { return e.Name == i.condition && e.OfTopics })
}

// Ignored reports whether one of the entries covers all subjects of a condition.
func Ignored(entries []Ignore, c Condition) bool {
	return slices.ContainsFunc(entries, func(i Ignore) bool {
		if reason := c.Code.Entry(); !reason.Ignorable || reason.Type != i.condition {
			return false
		}
		if i.subjects == nil {
			return true
		}
		return len(c.Subjects) > 0 && !slices.ContainsFunc(c.Subjects, func(s string) bool { return !i.subjects.MatchString(s) })
	})
}
