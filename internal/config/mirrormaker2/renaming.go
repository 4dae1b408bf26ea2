package mirrormaker2

import (
	"regexp"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/selection"
)

const (
	// anything is the renaming.rest that matches every text.
	anything = "(.*)"
	// wholeName is the placeholder for the name of the source topic.
	wholeName = "{topic}"
)

// nameList matches a pattern that only lists names, such as a|b\.c or ^(a|b)$.
var nameList = regexp.MustCompile(`^\^?(([\w|-]|\\[.-])+|\((\?:)?([\w|-]|\\[.-])+\))\$?$`)

// renaming is the name that some source topics have at one point in the chain of transformations.
type renaming struct {
	start string // the text with which the names of the source topics start
	rest  string // a pattern for the rest of those names; empty for a single topic
	name  string // has $1 to $9 for the groups of rest
}

// selectedNames returns renamings that cover at least the topics of the include patterns. It also returns the patterns,
// in which each plain name matches only itself.
func selectedNames(include []string, prefix string) (renamings []renaming, exact []string) {
	for _, pattern := range include {
		pattern = selection.Exact(pattern)
		exact = append(exact, pattern)
		if nameList.MatchString(pattern) {
			for _, name := range selection.Literals([]string{pattern}) {
				renamings = append(renamings, renaming{start: name, name: prefix + name})
			}
			continue
		}

		start := selection.LiteralPrefix(pattern)
		renamings = append(renamings, renaming{start: start, rest: anything, name: prefix + start + "$1"})
	}
	return renamings, exact
}

// withoutUnreachable removes the renamings whose topics all match an earlier one.
func withoutUnreachable(renamings []renaming) (reachable []renaming) {
	for _, r := range renamings {
		covers := func(earlier renaming) bool {
			same := earlier.start == r.start && earlier.rest == r.rest
			return same || earlier.rest == anything && strings.HasPrefix(r.start, earlier.start)
		}
		if !slices.ContainsFunc(reachable, covers) {
			reachable = append(reachable, r)
		}
	}
	return reachable
}

// mayOverlap reports whether a topic may match both renamings.
func (r renaming) mayOverlap(other renaming) bool {
	return r.rest != "" && strings.HasPrefix(other.start, r.start) || other.rest != "" && strings.HasPrefix(r.start, other.start)
}

// source returns the name of the source topics in terms of the groups, or "" if the groups lack a part of it.
func (r renaming) source() string {
	switch r.rest {
	case "":
		return r.start
	case anything:
		return r.start + "$1"
	}
	return ""
}

// template returns the equivalent value of topics.rename, or "" if there is none. The name of a single topic can
// contain the source name by chance, so only a prefix counts for it.
func (r renaming) template() string {
	before, after, found := strings.Cut(r.name, r.source())
	if r.source() == "" || !found || strings.Contains(before+after, "$") || r.rest == "" && after != "" {
		return ""
	}
	return before + wholeName + after
}

// follows reports whether a value of topics.rename gives the topics the same names.
func (r renaming) follows(template string) bool {
	return r.source() != "" && strings.ReplaceAll(template, wholeName, r.source()) == r.name
}

func (r renaming) rule() handler.Rule {
	pattern := regexp.QuoteMeta(r.start) + r.rest
	if selection.Exact(pattern) != pattern { // a rule takes the dots of a plain name literally, but Java has wildcards there
		pattern = "(?s)" + pattern
	}
	return handler.Rule{Match: pattern, Rename: r.name}
}
