package status

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

// Ignore is an entry of route.readiness.ignore: an item of the inventory that the user has chosen not to protect.
type Ignore struct {
	code     Code
	subjects *regexp.Regexp // nil matches all subjects
}

// ParseIgnore parses CODE or CODE:PATTERN. The pattern (RE2) must match a whole subject.
func ParseIgnore(text string) (Ignore, error) {
	name, pattern, limited := strings.Cut(text, ":")
	pattern = strings.TrimSpace(pattern)
	var ignorable []string
	entries := Catalogue()
	for i := range entries {
		if entries[i].Ignorable {
			ignorable = append(ignorable, string(entries[i].Code))
		}
	}
	ignore := Ignore{code: Code(name)}
	if !slices.Contains(ignorable, name) {
		problem := "only items of the inventory can be ignored"
		if ignore.code.Entry().Code != ignore.code {
			problem = "unknown code" + yamlconf.DidYouMean(name, ignorable, "")
		}
		return Ignore{}, errors.New(problem + " (the valid codes are " + strings.Join(ignorable, ", ") + ")")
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

// Ignored reports whether one of the entries covers all subjects of a condition.
func Ignored(entries []Ignore, c Condition) bool {
	return slices.ContainsFunc(entries, func(i Ignore) bool {
		if i.code != c.Code || i.subjects == nil {
			return i.code == c.Code
		}
		return len(c.Subjects) > 0 && !slices.ContainsFunc(c.Subjects, func(s string) bool { return !i.subjects.MatchString(s) })
	})
}
