package mirrormaker2

import (
	"fmt"
	"regexp/syntax"
	"slices"

	"github.com/causeway-mirror/causeway/internal/selection"
)

// partlyReplaced returns a name with a prefix that a regex matches as a whole, although a search prefers a shorter match.
// An example is "a.x" for `a\.(.*?)`. It returns "" if there is no such name.
//
// It is a breadth-first search of the states of two matchers, which run their threads in the order of preference.
func partlyReplaced(tree *syntax.Regexp, prefix string) (string, error) {
	program, err := syntax.Compile(tree)
	if err != nil {
		return "", err
	}
	type state struct {
		name         string
		whole, first []uint32 // the threads of Java's matches and find
	}
	start := []uint32{uint32(program.Start)}
	pending := []state{{"", start, start}}
	seen := map[string]bool{}

	for ; len(pending) > 0 && len(seen) < maxSteps; pending = pending[1:] {
		at := pending[0]
		var context syntax.EmptyOp
		if at.name == "" {
			context = syntax.EmptyBeginText | syntax.EmptyBeginLine
		}
		atEnd := context | syntax.EmptyEndText | syntax.EmptyEndLine
		matchesWhole := slices.ContainsFunc(selection.Follow(program, at.whole, atEnd), selection.IsMatch)
		findsWhole := slices.ContainsFunc(selection.Follow(program, at.first, atEnd), selection.IsMatch)
		if len(at.name) > len(prefix) && matchesWhole && !findsWhole {
			return at.name, nil
		}

		whole := selection.Follow(program, at.whole, context)
		first := selection.Follow(program, at.first, context)
		if i := slices.IndexFunc(first, selection.IsMatch); i >= 0 { // a search never tries the threads after a match
			first = first[:i]
		}
		characters := selection.TopicCharacters
		if len(at.name) < len(prefix) {
			characters = prefix[len(at.name) : len(at.name)+1]
		}
		for _, c := range characters {
			next := state{at.name + string(c), step(whole, c), step(first, c)}
			key := fmt.Sprint(min(len(next.name), len(prefix)+1), next.whole, next.first)
			if len(next.whole) > 0 && !seen[key] {
				seen[key] = true
				pending = append(pending, next)
			}
		}
	}
	if len(pending) > 0 {
		return "", errTooComplex
	}
	return "", nil
}

// step returns the threads after a character.
func step(instructions []*syntax.Inst, c rune) (threads []uint32) {
	for _, inst := range instructions {
		if !selection.IsMatch(inst) && inst.MatchRune(c) {
			threads = append(threads, inst.Out)
		}
	}
	return threads
}
