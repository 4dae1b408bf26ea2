package handler

import (
	"errors"
	"fmt"
	"regexp/syntax"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/selection"
)

// template is a name with references to the groups of a pattern.
type template []piece

// piece is a fixed text or a reference to a group.
type piece struct {
	text  string // empty in a reference
	group int    // wholeName stands for {topic}
}

// wholeName is the number of the group that holds the whole name.
const wholeName = 0

// maxGroup is the highest group that a template can refer to. The digit after it is then text, as in $1 followed by 0.
const maxGroup = 9

// parseTemplate parses a name with {topic} and $1 to $9. The cluster names must be filled in already. Any other "$" or "{"
// stays text, and makes the name invalid.
func parseTemplate(text string) (parsed template) {
	for text != "" {
		switch {
		case strings.HasPrefix(text, "{topic}"):
			parsed = append(parsed, piece{group: wholeName})
			text = text[len("{topic}"):]
		case len(text) > 1 && text[0] == '$' && '0' <= text[1] && text[1] <= '0'+maxGroup:
			parsed = append(parsed, piece{group: int(text[1] - '0')})
			text = text[len("$1"):]
		default:
			end := len(text)
			if next := strings.IndexAny(text[1:], "{$"); next >= 0 {
				end = 1 + next
			}
			parsed = append(parsed, piece{text: text[:end]})
			text = text[end:]
		}
	}
	return parsed
}

// groups returns the groups that the template refers to.
func (t template) groups() (all []int) {
	for _, p := range t {
		if p.text == "" {
			all = append(all, p.group)
		}
	}
	return all
}

// expand returns the name for the given values of the groups.
func (t template) expand(values []string) string {
	if len(t) == 1 && t[0].text == "" {
		return values[t[0].group]
	}
	var name strings.Builder
	for _, p := range t {
		if p.text == "" {
			name.WriteString(values[p.group])
		}
		name.WriteString(p.text)
	}
	return name.String()
}

// example returns the name in which every group is one letter.
func (t template) example() string { return t.expand(slices.Repeat([]string{"x"}, maxGroup+1)) }

// maxSplits limits the work of template.split. Groups that follow each other directly can divide a name in many ways.
const maxSplits = 10_000

// split calls visit for each set of group values for which the template expands to a name. It reuses the slice.
func (t template) split(name string, visit func(values []string)) {
	values := make([]string, maxGroup+1)
	assigned := make([]bool, maxGroup+1)
	budget := maxSplits

	var continueAt func(pieces template, rest string)
	continueAt = func(pieces template, rest string) {
		budget--
		if len(pieces) == 0 {
			if rest == "" {
				visit(values)
			}
			return
		}

		next := pieces[0]
		if next.text != "" || assigned[next.group] {
			if after, found := strings.CutPrefix(rest, pieces[:1].expand(values)); found {
				continueAt(pieces[1:], after)
			}
			return
		}

		shortest := 0
		if len(pieces) == 1 {
			shortest = len(rest)
		}
		assigned[next.group] = true
		for length := len(rest); length >= shortest && budget > 0; length-- {
			values[next.group] = rest[:length]
			continueAt(pieces[1:], rest[length:])
		}
		assigned[next.group] = false
	}
	continueAt(t, name)
}

// renaming derives the name of a target topic from the name of a source topic.
type renaming struct {
	key    string             // the config key, relative to route.topics
	match  *selection.Pattern // nil matches every name
	target template
	source template // the name of the source topic in terms of the groups of target
	// irreversible says which variable part of the source name the target name lacks. If it is set, source is not.
	irreversible string
}

// newRenaming returns the renaming of the topics that a pattern matches. match may be nil.
func newRenaming(key string, match *selection.Pattern, target template) *renaming {
	r := &renaming{key: key, match: match, target: target}
	kept := target.groups()
	if slices.Contains(kept, wholeName) {
		r.source = template{{group: wholeName}}
		return r
	}

	var err error
	r.source, err = sourceTemplate(match.Syntax(), kept)
	if err != nil {
		r.irreversible = err.Error()
	}
	return r
}

// sourceTemplate converts a pattern to a template that consists of its fixed text and of the kept groups.
func sourceTemplate(tree *syntax.Regexp, kept []int) (template, error) {
	if tree.Op == syntax.OpCapture && slices.Contains(kept, tree.Cap) {
		return template{{group: tree.Cap}}, nil
	}
	if tree.Op == syntax.OpQuest && tree.Sub[0].Op == syntax.OpCapture && slices.Contains(kept, tree.Sub[0].Cap) {
		return sourceTemplate(tree.Sub[0], kept) // a group that does not match is empty
	}
	if tree.Op == syntax.OpConcat || tree.Op == syntax.OpCapture {
		var joined template
		for _, sub := range tree.Sub {
			part, err := sourceTemplate(sub, kept)
			if err != nil {
				return nil, err
			}
			joined = append(joined, part...)
		}
		return joined, nil
	}

	texts, finite := enumerate(tree)
	switch {
	case finite && len(texts) == 1 && texts[0] == "":
		return nil, nil
	case finite && len(texts) == 1:
		return template{{text: texts[0]}}, nil
	case finite && len(texts) > 1:
		return nil, fmt.Errorf("drops the difference between %q and %q", texts[0], texts[1])
	case tree.Op == syntax.OpAnyCharNotNL:
		return nil, errors.New(`drops the character that "." matches (write "\." for a dot)`)
	}
	return nil, fmt.Errorf("drops the text that %q matches", patternText(tree))
}

// patternText returns a part of a pattern without the flags that syntax.Regexp.String adds.
func patternText(tree *syntax.Regexp) string {
	text := tree.String()
	if inner, found := strings.CutPrefix(text, "(?-s:"); found {
		return strings.TrimSuffix(inner, ")")
	}
	return text
}

// apply returns the target name of a topic that the renaming matches.
func (r *renaming) apply(topic string) string {
	if r.match == nil {
		return r.target.expand([]string{topic})
	}
	return r.target.expand(r.match.FindStringSubmatch(topic))
}

// reverse returns the source names that the renaming turns into a target name. An irreversible renaming has none.
func (r *renaming) reverse(target string) (sources []string) {
	lacking := func(p piece) bool { return !strings.Contains(target, p.text) }
	if r.irreversible != "" || slices.ContainsFunc(r.target, lacking) {
		return nil
	}
	r.target.split(target, func(values []string) {
		source := r.source.expand(values)
		matches := invalidNameReason(source) == "" && (r.match == nil || r.match.MatchString(source))
		if matches && r.apply(source) == target && !slices.Contains(sources, source) {
			sources = append(sources, source)
		}
	})
	return sources
}

// maxNames limits the number of names that enumerate returns.
const maxNames = 1000

// enumerate returns all texts of legal characters that a pattern matches, or false if there are too many. A wildcard
// counts as too many.
func enumerate(tree *syntax.Regexp) (texts []string, finite bool) {
	switch tree.Op {
	case syntax.OpEmptyMatch, syntax.OpBeginText, syntax.OpEndText, syntax.OpBeginLine, syntax.OpEndLine:
		return []string{""}, true
	case syntax.OpLiteral:
		return []string{string(tree.Rune)}, tree.Flags&syntax.FoldCase == 0
	case syntax.OpCharClass:
		return charactersOf(tree.Rune), true
	case syntax.OpCapture:
		return enumerate(tree.Sub[0])
	case syntax.OpQuest:
		texts, finite = enumerate(tree.Sub[0])
		return append(texts, ""), finite
	case syntax.OpAlternate:
		return enumerateEach(tree.Sub, nil, func(before, next []string) []string { return append(before, next...) })
	case syntax.OpConcat:
		return enumerateEach(tree.Sub, []string{""}, concatenations)
	default:
		return nil, false
	}
}

// enumerateEach combines the texts of several patterns, starting with the given texts.
func enumerateEach(trees []*syntax.Regexp, texts []string, combine func(before, next []string) []string) ([]string, bool) {
	for _, tree := range trees {
		next, finite := enumerate(tree)
		if !finite {
			return nil, false
		}
		texts = combine(texts, next)
		if len(texts) > maxNames {
			return nil, false
		}
	}
	return texts, true
}

func concatenations(starts, ends []string) (all []string) {
	for _, start := range starts {
		for _, end := range ends {
			all = append(all, start+end)
		}
	}
	return all
}

// charactersOf returns the legal characters of a class, which consists of the first and last characters of ranges.
func charactersOf(ranges []rune) (found []string) {
	for _, c := range selection.TopicCharacters {
		for bounds := range slices.Chunk(ranges, 2) {
			if bounds[0] <= c && c <= bounds[1] {
				found = append(found, string(c))
			}
		}
	}
	return found
}
