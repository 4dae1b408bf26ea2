package selection

import (
	"errors"
	"fmt"
	"regexp/syntax"
	"slices"
	"strings"
	"unicode"

	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

// MaxTopicName is Kafka's limit on the length of a topic name.
const MaxTopicName = 249

// TopicCharacters are the characters that Kafka allows in a topic name.
const TopicCharacters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

// Names is a kind of name that patterns match. Its value is the plural noun for messages.
type Names string

// The kinds of names. Kafka allows every character in the name of a group.
const (
	TopicNames Names = "topics"
	GroupNames Names = "groups"
)

// Compile is like the function Compile, for a pattern that a user has written. It also rejects a pattern that can never
// match a legal name, or that has such an alternative. An exclusion with that mistake would silently exclude nothing.
// The text of the error completes a sentence about the pattern.
func (n Names) Compile(text string) (*Pattern, error) {
	if text == "" {
		return nil, errors.New("is empty")
	}
	pattern, err := Compile(text)
	switch {
	case err != nil && text == "*":
		return nil, fmt.Errorf(`invalid regular expression (RE2): %w (use ".*" to match all %s)`, err, n)
	case err != nil:
		return nil, fmt.Errorf("invalid regular expression (RE2): %w", err)
	}

	if reason := n.unmatchable(text); reason != "" {
		return nil, fmt.Errorf("can never match: %s", reason)
	}
	for _, alternative := range alternatives(text) {
		if reason := n.unmatchable(alternative); reason != "" {
			return nil, fmt.Errorf("has the alternative %q, which can never match: %s", alternative, reason)
		}
	}
	return pattern, nil
}

// unmatchable returns why a pattern matches no legal name, or "".
func (n Names) unmatchable(text string) string {
	tree, err := syntax.Parse(text, syntax.Perl)
	if err != nil { // alternatives has split the pattern inside an escape sequence
		return ""
	}
	program, err := syntax.Compile(tree.Simplify())
	if err != nil {
		return ""
	}

	length, found := n.shortestMatch(program)
	switch illegal := illegalLiteral(tree); {
	case n == GroupNames && found:
		return ""
	case n == GroupNames:
		return "a pattern must match the whole name, and no name fits this one"
	case !found && illegal == ',':
		return `a topic name cannot contain ","; did you mean "` + asAlternatives(text) + `"?`
	case !found && illegal != 0:
		return fmt.Sprintf("a topic name cannot contain %q", string(illegal))
	case !found:
		return `a pattern must match the whole name, and a topic name has only letters, digits, ".", "_" and "-"`
	case length > MaxTopicName:
		return fmt.Sprintf("a topic name has at most %d characters", MaxTopicName)
	case illegal != 0 && len(alternatives(text)) == 1: // for example, the space in prod\.(a| b)
		return fmt.Sprintf("one of its branches needs %q, which a topic name cannot contain", string(illegal))
	}
	return ""
}

// asAlternatives returns comma-separated patterns as one pattern.
func asAlternatives(text string) string {
	items := yamlconf.Split(text, ',')
	for i := range items {
		items[i] = strings.TrimSpace(items[i])
	}
	return strings.Join(items, "|")
}

// illegalLiteral returns a character that a branch of an expression needs and that no topic name has, or 0.
func illegalLiteral(tree *syntax.Regexp) rune {
	if tree.Op == syntax.OpQuest || tree.Op == syntax.OpStar || tree.Op == syntax.OpRepeat && tree.Min == 0 {
		return 0
	}
	if tree.Op == syntax.OpLiteral {
		for _, c := range tree.Rune {
			if !strings.ContainsRune(TopicCharacters, c) {
				return c
			}
		}
	}
	for _, sub := range tree.Sub {
		if c := illegalLiteral(sub); c != 0 {
			return c
		}
	}
	return 0
}

// position is a state of the search in shortestMatch.
type position struct {
	instruction uint32
	// previous stands for the character before the position, because assertions such as ^ and \b depend on it.
	previous rune
}

// edge is how the package syntax describes the start and the end of a text.
const edge rune = -1

// shortestMatch returns the length of the shortest legal name that a program matches as a whole. It is a breadth-first
// search of the program's states.
func (n Names) shortestMatch(program *syntax.Prog) (length int, found bool) {
	characters := n.charactersFor(program)
	current := []position{{uint32(program.Start), edge}}
	seen := map[position]bool{}
	for ; len(current) > 0; length++ {
		var next []position
		for _, at := range current {
			if length > 0 && slices.ContainsFunc(reachable(program, at, edge), IsMatch) {
				return length, true
			}
			for _, after := range successors(program, at, characters) {
				if !seen[after] {
					seen[after] = true
					next = append(next, after)
				}
			}
		}
		current = next
	}
	return 0, false
}

// charactersFor returns legal characters, among which each instruction of a program matches one if it matches any.
func (n Names) charactersFor(program *syntax.Prog) []rune {
	characters := []rune(TopicCharacters)
	if n == GroupNames {
		for i := range program.Inst {
			characters = append(characters, program.Inst[i].Rune...)
		}
	}
	slices.Sort(characters)
	return slices.DeleteFunc(slices.Compact(characters), func(c rune) bool { return c == unicode.MaxRune })
}

// successors returns the positions after one more character.
func successors(program *syntax.Prog, at position, characters []rune) (all []position) {
	// An assertion distinguishes only word characters from others.
	for _, kind := range []rune{'a', '-'} {
		for _, inst := range reachable(program, at, kind) {
			consumes := func(c rune) bool { return syntax.IsWordChar(c) == syntax.IsWordChar(kind) && inst.MatchRune(c) }
			if !IsMatch(inst) && slices.ContainsFunc(characters, consumes) {
				all = append(all, position{inst.Out, kind})
			}
		}
	}
	return all
}

// reachable returns the instructions that consume a character or end the match, and that follow a position without a
// character in between. next is the character after the position.
func reachable(program *syntax.Prog, at position, next rune) []*syntax.Inst {
	return Follow(program, []uint32{at.instruction}, syntax.EmptyOpContext(at.previous, next))
}

// IsMatch reports whether an instruction ends a match.
func IsMatch(inst *syntax.Inst) bool { return inst.Op == syntax.InstMatch }

// Follow returns the instructions at which threads consume a character or match, in the order of preference. A thread is
// the index of an instruction. context has the assertions, such as ^, that hold at the current position.
func Follow(program *syntax.Prog, threads []uint32, context syntax.EmptyOp) (found []*syntax.Inst) {
	visited := map[uint32]bool{}
	var visit func(index uint32)
	visit = func(index uint32) {
		if visited[index] {
			return
		}
		visited[index] = true

		switch inst := &program.Inst[index]; inst.Op {
		case syntax.InstFail:
		case syntax.InstAlt, syntax.InstAltMatch:
			visit(inst.Out)
			visit(inst.Arg)
		case syntax.InstCapture, syntax.InstNop:
			visit(inst.Out)
		case syntax.InstEmptyWidth:
			if syntax.EmptyOp(inst.Arg)&^context == 0 {
				visit(inst.Out)
			}
		default:
			found = append(found, inst)
		}
	}
	for _, index := range threads {
		visit(index)
	}
	return found
}
