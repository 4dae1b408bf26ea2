package mirrormaker2

import (
	"regexp"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/selection"
)

// rewriteTag makes a pattern or a rename template invalid, so that Causeway does not start with a value that could
// not be converted. Omitting the value would silently select other topics.
const rewriteTag = "(?REWRITE)"

// patterns selects names with RE2 expressions.
type patterns struct {
	Include []string `yaml:"include"`
	Exclude []string `yaml:"exclude,omitempty"`
}

var (
	// innerComma matches a comma in an expression, and the repetitions such as {1,3} whose comma must be kept.
	innerComma = regexp.MustCompile(`\{\d+,\d*\}|\s*,\s*`)
	inlineFlag = regexp.MustCompile(`\(\?[a-zA-Z-]+\)`)
	escaped    = regexp.MustCompile(`\\.`)
	// classOperation matches Java's union and intersection of character classes. RE2 reads them as plain characters.
	classOperation = regexp.MustCompile(`\[[^\]]*(\[|&&)`)
	// unicodeFlag matches (?U), which selects Unicode classes in Java and lazy repetitions in RE2.
	unicodeFlag = regexp.MustCompile(`\(\?[a-z-]*U`)
	// leadingLookahead matches (?!a|b)rest, the usual way to exclude names in an include pattern.
	leadingLookahead = regexp.MustCompile(`^\^?\(\?!((?:[^()]|\([^()]*\))*)\)([^|]*)$`)
	plainName        = regexp.MustCompile(`^([\w-]|\\?\.|\\-)+$`)
)

// patterns converts a pair of lists of Java expressions.
func (s *source) patterns(names selection.Names, include, exclude setting) patterns {
	var p patterns
	// An exclude pattern applies to all include patterns, so a lookahead can become one only if it is alone.
	if m := leadingLookahead.FindStringSubmatch(include.value); m != nil && len(config.SplitPatterns(include.value)) == 1 {
		p.Exclude = s.expressions(setting{key: include.key, value: "(?:" + m[1] + ").*"})
		include.value = m[2]
	}
	p.Include = s.expressions(include)
	if len(p.Include) == 0 {
		s.note(Unconverted, include.key, "selects no "+string(names)+"; replace "+rewriteTag+" with a pattern")
		p.Include = []string{rewriteTag}
	}
	s.noteUnmatchable(names, include.key, slices.Concat(p.Include, p.Exclude))
	if exclude.set {
		converted := s.expressions(exclude)
		s.noteUnmatchable(names, exclude.key, converted)
		p.Exclude = append(p.Exclude, converted...)
	} else {
		p.addExcludes(s.expressions(exclude))
	}
	return p
}

// noteUnmatchable reports the patterns that Causeway rejects, because they or one of their alternatives can never match.
// MirrorMaker 2 accepts them, but they are mistakes there too.
func (s *source) noteUnmatchable(names selection.Names, key string, converted []string) {
	for _, pattern := range converted {
		if _, err := names.Compile(pattern); err != nil && !strings.HasPrefix(pattern, rewriteTag) {
			s.note(Unconverted, key, "the pattern "+pattern+" "+err.Error()+"; correct or remove it")
		}
	}
}

// differsInRE2 reports whether a Java expression has a syntax that RE2 accepts with another meaning.
func differsInRE2(expression string) bool {
	return classOperation.MatchString(escaped.ReplaceAllString(expression, "")) || unicodeFlag.MatchString(expression)
}

// expressions converts a list of Java expressions to RE2. MirrorMaker 2 replaces every comma of the list with "|", and
// compiles the result as one expression.
func (s *source) expressions(list setting) (converted []string) {
	items := config.SplitPatterns(list.value)
	if inlineFlag.MatchString(list.value) { // a flag such as (?i) also applies to the later items
		items = []string{list.value}
	}
	for _, item := range items {
		item = innerComma.ReplaceAllStringFunc(item, func(found string) string {
			if strings.HasPrefix(found, "{") {
				return found
			}
			return "|"
		})
		if _, err := regexp.Compile(item); err != nil || differsInRE2(item) {
			s.note(Unconverted, list.key,
				item+" is not valid RE2, or has another meaning in RE2; rewrite the pattern that starts with "+rewriteTag)
			item = rewriteTag + item
		}
		if item != "" {
			converted = append(converted, item)
		}
	}
	return converted
}

// addExcludes adds the exclude patterns that MirrorMaker 2 applies by itself. If the include list has only plain names,
// the patterns that match none of the names are omitted. So is a pattern for an alias or a separator that no name can have.
func (p *patterns) addExcludes(excludes []string) {
	for _, exclude := range excludes {
		needed := slices.ContainsFunc(p.Include, func(include string) bool {
			return !plainName.MatchString(include) || matches(exclude, strings.ReplaceAll(include, `\`, ""))
		})
		_, err := selection.TopicNames.Compile(exclude)
		if needed && err == nil && !slices.Contains(p.Exclude, exclude) {
			p.Exclude = append(p.Exclude, exclude)
		}
	}
}

// matches reports whether a pattern matches the whole name. An invalid pattern matches nothing.
func matches(pattern, name string) bool {
	matched, err := regexp.MatchString(`^(?:`+pattern+`)$`, name)
	return err == nil && matched
}
