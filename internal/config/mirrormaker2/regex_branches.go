package mirrormaker2

import (
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/selection"
)

// branch is a state of a backtracking matcher, such as Java's.
type branch struct {
	matched []match
	rest    []term // what the rest of the name must match
}

// match is a text, and the groups that contain it.
type match struct {
	text   string
	groups []int
}

// term is a part of a regex, and the groups that contain it.
type term struct {
	tree   *syntax.Regexp
	groups []int
}

func (t term) isText() bool {
	return t.tree.Op == syntax.OpLiteral && t.tree.Flags&syntax.FoldCase == 0
}

// termsOf splits a regex into terms that follow each other.
func termsOf(tree *syntax.Regexp, groups []int) (terms []term) {
	switch tree.Op {
	case syntax.OpEmptyMatch:
		return nil
	case syntax.OpCapture:
		return termsOf(tree.Sub[0], slices.Concat(groups, []int{tree.Cap}))
	case syntax.OpConcat:
		for _, sub := range tree.Sub {
			terms = append(terms, termsOf(sub, groups)...)
		}
		return terms
	default:
		return []term{{tree, groups}}
	}
}

// advance returns the branch after its next term has matched a text.
func (b branch) advance(text string) branch {
	return branch{matched: slices.Concat(b.matched, []match{{text, b.rest[0].groups}}), rest: b.rest[1:]}
}

// replace returns the branch with other expressions in place of its next term.
func (b branch) replace(trees ...*syntax.Regexp) branch {
	var terms []term
	for _, tree := range trees {
		terms = append(terms, termsOf(tree, b.rest[0].groups)...)
	}
	return branch{matched: b.matched, rest: slices.Concat(terms, b.rest[1:])}
}

func valueOf(matched []match, group int) string {
	var value strings.Builder
	for _, m := range matched {
		if slices.Contains(m.groups, group) {
			value.WriteString(m.text)
		}
	}
	return value.String()
}

// maxSteps limits the searches in a regex. The repetition of an expression that matches the empty text never ends.
const maxSteps = 1000

// branchesAfter returns the states in which a matcher can be after it has matched a prefix, in the order in which it tries
// them. The tree must be simplified.
func branchesAfter(tree *syntax.Regexp, prefix string) (branches []branch, err error) {
	pending := []branch{{rest: termsOf(tree, []int{0})}}
	for steps := 0; len(pending) > 0; steps++ {
		if steps > maxSteps {
			return nil, errTooComplex
		}
		b := pending[0]
		pending = pending[1:]
		position := len(valueOf(b.matched, 0))
		if position == 0 && len(b.rest) > 0 && isStart(b.rest[0].tree) {
			pending = slices.Insert(pending, 0, b.replace())
			continue
		}

		if position == len(prefix) {
			for len(b.rest) > 0 && isEnd(b.rest[len(b.rest)-1].tree) {
				b.rest = b.rest[:len(b.rest)-1]
			}
			branches = append(branches, b)
		} else if len(b.rest) > 0 {
			pending = slices.Concat(b.choices(prefix[position:position+1]), pending)
		}
	}
	if contains(tree, isWordBoundary) {
		return nil, errTooComplex
	}
	return branches, nil
}

// choices returns the branches after one step of the matcher, in its order of preference. next is the next character.
func (b branch) choices(next string) []branch {
	tree := b.rest[0].tree
	var choices []branch
	switch tree.Op {
	case syntax.OpAlternate:
		for _, sub := range tree.Sub {
			choices = append(choices, b.replace(sub))
		}
		return choices
	case syntax.OpPlus:
		return []branch{b.replace(tree.Sub[0], &syntax.Regexp{Op: syntax.OpStar, Flags: tree.Flags, Sub: tree.Sub})}
	case syntax.OpStar:
		choices = []branch{b.replace(tree.Sub[0], tree), b.replace()}
	case syntax.OpQuest:
		choices = []branch{b.replace(tree.Sub[0]), b.replace()}
	default:
		return b.consume(next)
	}

	if tree.Flags&syntax.NonGreedy != 0 {
		slices.Reverse(choices)
	}
	return choices
}

// consume is like choices, for a term without subexpressions.
func (b branch) consume(next string) []branch {
	tree := b.rest[0].tree
	if tree.Op == syntax.OpLiteral && len(tree.Rune) > 1 {
		head := &syntax.Regexp{Op: syntax.OpLiteral, Flags: tree.Flags, Rune: tree.Rune[:1]}
		tail := &syntax.Regexp{Op: syntax.OpLiteral, Flags: tree.Flags, Rune: tree.Rune[1:]}
		return []branch{b.replace(head, tail)}
	}
	if !matches(tree.String(), next) {
		return nil
	}
	return []branch{b.advance(next)}
}

func isStart(tree *syntax.Regexp) bool {
	return tree.Op == syntax.OpBeginText || tree.Op == syntax.OpBeginLine
}

func isEnd(tree *syntax.Regexp) bool {
	return tree.Op == syntax.OpEndText || tree.Op == syntax.OpEndLine
}

func isWordBoundary(tree *syntax.Regexp) bool {
	return tree.Op == syntax.OpWordBoundary || tree.Op == syntax.OpNoWordBoundary
}

// contains reports whether a regex or one of its parts has a property.
func contains(tree *syntax.Regexp, has func(*syntax.Regexp) bool) bool {
	return has(tree) || slices.ContainsFunc(tree.Sub, func(sub *syntax.Regexp) bool { return contains(sub, has) })
}

// countGroups counts the groups of a regex that the function used selects. The simplified form of x{2} has x twice.
func countGroups(tree *syntax.Regexp, used func(group int) bool) (count int) {
	if tree.Op == syntax.OpCapture && used(tree.Cap) {
		count++
	}
	for _, sub := range tree.Sub {
		count += countGroups(sub, used)
	}
	return count
}

// repeatsGroup reports whether a used group can match several times. Only its last match is its value.
func repeatsGroup(tree *syntax.Regexp, used func(group int) bool) bool {
	return contains(tree, func(part *syntax.Regexp) bool {
		if part.Op == syntax.OpStar || part.Op == syntax.OpPlus {
			return countGroups(part, used) > 0
		}
		same := func(group int) bool { return group == part.Cap && used(group) }
		return part.Op == syntax.OpCapture && countGroups(tree, same) > 1
	})
}

// patternOf returns terms as a pattern without groups. It fails if they contain a used group, or the start of the text.
func patternOf(terms []term, used func(group int) bool) (string, error) {
	joined := &syntax.Regexp{Op: syntax.OpConcat}
	for _, t := range terms {
		if countGroups(t.tree, used) > 0 || contains(t.tree, isStart) {
			return "", errTooComplex
		}
		joined.Sub = append(joined.Sub, printable(t.tree))
	}
	return strings.ReplaceAll(joined.String(), string(wildcard), "."), nil
}

// wildcard stands for "." while a pattern is printed, because package syntax would print it as (?-s:.).
const wildcard = '\u2022'

// printable returns a copy of a regex without groups, and with wildcard for each class that has all legal characters.
func printable(tree *syntax.Regexp) *syntax.Regexp {
	if tree.Op == syntax.OpCapture {
		return printable(tree.Sub[0])
	}
	if isWildcard(tree) {
		return &syntax.Regexp{Op: syntax.OpLiteral, Rune: []rune{wildcard}}
	}
	printed := &syntax.Regexp{Op: tree.Op, Flags: tree.Flags, Rune: tree.Rune}
	for _, sub := range tree.Sub {
		printed.Sub = append(printed.Sub, printable(sub))
	}
	return printed
}

func isWildcard(tree *syntax.Regexp) bool {
	if tree.Op == syntax.OpCharClass {
		return regexp.MustCompile(`^` + tree.String() + `+$`).MatchString(selection.TopicCharacters)
	}
	return tree.Op == syntax.OpAnyChar || tree.Op == syntax.OpAnyCharNotNL
}
