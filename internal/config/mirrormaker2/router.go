package mirrormaker2

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"

	"github.com/causeway-mirror/causeway/internal/selection"
)

// router is Kafka Connect's RegexRouter. If its regex matches the whole name of a topic, it calls Java's replaceFirst.
//
// The regex sees the name after the replication policy, such as "a.orders", and a rule sees the name on the source. So
// the conversion runs the regex over the fixed prefix "a.", and each way to get past the prefix becomes one rule.
type router struct {
	first       *regexp.Regexp // as replaceFirst searches
	whole       *regexp.Regexp
	tree        *syntax.Regexp
	replacement []piece // nil for a predicate, which keeps the name
}

// piece is a text or a reference to a group.
type piece struct {
	text  string // empty in a reference
	group int
}

var (
	// replacementPiece matches a reference, an escaped character or a plain character, in the syntax of Java's Matcher.
	replacementPiece = regexp.MustCompile(`^(?:\$(\d+)|\$\{(\w+)\}|\\?([\w.-]))`)

	errTooComplex = errors.New("no list of rules is known to have the same effect")
)

func newRouter(regex string) (*router, error) {
	whole, err := selection.Compile(regex)
	if err != nil || differsInRE2(regex) {
		return nil, errors.New("the expression is not valid RE2, or has another meaning in RE2")
	}
	return &router{first: regexp.MustCompile(regex), whole: whole.Regexp, tree: whole.Syntax()}, nil
}

// setReplacement parses a replacement.
func (r *router) setReplacement(text string) error {
	if text == "" {
		return errors.New("is empty")
	}
	for text != "" {
		found := replacementPiece.FindStringSubmatch(text)
		if found == nil {
			return fmt.Errorf("is not a valid replacement for a topic name at %q", text)
		}
		next := piece{text: found[3]}
		length := len(found[0])
		if digits := found[1]; digits != "" {
			// Java takes a further digit only if the regex has such a group, so $10 can be $1 followed by 0.
			for next.group, _ = strconv.Atoi(digits); next.group > r.whole.NumSubexp() && len(digits) > 1; {
				digits = digits[:len(digits)-1]
				next.group, _ = strconv.Atoi(digits)
			}
			length = len("$") + len(digits)
		} else if found[2] != "" {
			next.group = r.whole.SubexpIndex(found[2])
		}
		if next.group < 0 || next.group > r.whole.NumSubexp() {
			return fmt.Errorf("refers to %s, but the regex has no such group", text[:length])
		}
		r.replacement = append(r.replacement, next)
		text = text[length:]
	}
	return nil
}

// expand returns the replacement for the given values of the groups.
func (r *router) expand(value func(group int) string) string {
	if r.replacement == nil {
		return value(0)
	}
	var name strings.Builder
	for _, p := range r.replacement {
		if p.text == "" {
			name.WriteString(value(p.group))
		}
		name.WriteString(p.text)
	}
	return name.String()
}

// uses reports whether the new name contains a group.
func (r *router) uses(group int) bool {
	return slices.Contains(r.replacement, piece{group: group}) || r.replacement == nil && group == 0
}

// route returns the renamings that replace one renaming after the router.
func (r *router) route(before renaming) ([]renaming, error) {
	matched, all, err := r.matches(before)
	if !all {
		matched = append(matched, before)
	}
	return matched, err
}

// matches returns the new names for those topics of a renaming that the router matches. all is true if it matches each.
func (r *router) matches(before renaming) (matched []renaming, all bool, err error) {
	prefix, variable, found := strings.Cut(before.name, "$")
	if !found {
		return r.matchesOne(before)
	}
	branches, err := branchesAfter(r.tree, prefix)
	if err != nil || len(branches) == 0 {
		return nil, false, err
	}
	if err = r.checkWholeReplaced(prefix); err != nil {
		return nil, false, err
	}

	// Only a name that ends with the unrestricted rest of the source name can be restricted further.
	open := before.rest == anything && variable == "1"
	for _, b := range branches {
		after, err := r.renamingOf(b)
		if err != nil {
			return nil, false, err
		}
		if after.rest == "(.+)" && before.start+after.start == "" { // a topic name is never empty
			after.rest = anything
		}
		all = after.start == "" && after.rest == anything

		switch {
		case open:
			after.start = before.start + after.start
		case all:
			after = renaming{before.start, before.rest, strings.ReplaceAll(after.name, "$1", "$"+variable)}
		default:
			return nil, false, errTooComplex
		}
		if after.start+after.rest != "" {
			matched = append(matched, after)
		}
		if all {
			break
		}
	}
	return matched, all, nil
}

// matchesOne is like matches, for a fixed name.
func (r *router) matchesOne(before renaming) (matched []renaming, all bool, err error) {
	if !r.whole.MatchString(before.name) {
		return nil, false, nil
	}
	if r.replacement != nil {
		groups := r.first.FindStringSubmatch(before.name)
		before.name = r.expand(func(group int) string { return groups[group] }) + before.name[len(groups[0]):]
	}
	return []renaming{before}, true, nil
}

// checkWholeReplaced returns an error if replaceFirst can leave the end of a name unchanged.
func (r *router) checkWholeReplaced(prefix string) error {
	if r.replacement == nil {
		return nil
	}
	example, err := partlyReplaced(r.tree, prefix)
	if example != "" {
		return fmt.Errorf("the regex matches all of a name such as %s, but RegexRouter replaces only its start", example)
	}
	return err
}

// renamingOf converts a branch. The start of the result is relative to the end of the prefix.
func (r *router) renamingOf(b branch) (renaming, error) {
	var result renaming
	for len(b.rest) > 0 && b.rest[0].isText() {
		text := string(b.rest[0].tree.Rune)
		result.start += text
		b = b.advance(text)
	}

	// Consecutive terms that are in the same groups of the replacement become one group of the rule.
	parts := slices.Clone(b.matched)
	groups := 0
	for len(b.rest) > 0 {
		used := r.usedOf(b.rest[0].groups)
		count := 1
		for count < len(b.rest) && slices.Equal(r.usedOf(b.rest[count].groups), used) {
			count++
		}
		pattern, err := patternOf(b.rest[:count], r.uses)
		if err != nil {
			return result, err
		}
		if len(used) > 0 {
			groups++
			pattern = "(" + pattern + ")"
			parts = append(parts, match{text: "$" + strconv.Itoa(groups), groups: used})
		}
		result.rest += pattern
		b.rest = b.rest[count:]
	}

	if result.rest == "(.*?)" || result.rest == "(.+?)" { // the group must reach the end of the name anyway
		result.rest = strings.Replace(result.rest, "?", "", 1)
	}

	const maxGroups = 9 // of a rule
	if groups > maxGroups || repeatsGroup(r.tree, r.uses) {
		return result, errTooComplex
	}
	result.name = r.expand(func(group int) string { return valueOf(parts, group) })
	return result, nil
}

func (r *router) usedOf(groups []int) []int {
	return slices.DeleteFunc(slices.Clone(groups), func(group int) bool { return !r.uses(group) })
}
