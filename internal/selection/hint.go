package selection

import (
	"regexp"
	"strings"

	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

// globSyntax matches a text that consists only of the characters of topic names and the wildcards of a glob.
var globSyntax = regexp.MustCompile(`^[a-zA-Z0-9._*?-]+$`)

// fromGlob translates a pattern that looks like a glob into the regular expression that was probably meant.
func fromGlob(pattern string) (string, bool) {
	if !globSyntax.MatchString(pattern) || !strings.ContainsAny(strings.ReplaceAll(pattern, ".*", ""), "*?") {
		return "", false
	}
	return strings.NewReplacer(".*", ".*", "*", ".*", "?", ".").Replace(pattern), true
}

// patternHint suggests a correction for a pattern that matches none of the topics. It returns "" if it has none.
func patternHint(pattern string, topics []string) string {
	if name, ok := literal(pattern); ok {
		return NameHint(name, topics)
	}
	if meant, ok := fromGlob(pattern); ok {
		return "patterns are regular expressions, not globs; " + didYouMean(meant)
	}
	if found := Matching("(?i)"+pattern, topics); len(found) > 0 {
		return `topic names are case-sensitive; the source has "` + found[0] + `"`
	}

	// The author of a pattern that starts with .* knows that it must match the whole name.
	if found := Matching("(?:"+pattern+").*", topics); len(found) > 0 && !strings.HasPrefix(pattern, ".*") {
		return "a pattern must match the whole name; " + didYouMean(strings.TrimSuffix(pattern, "$")+".*")
	}
	if prefix, ok := literal(strings.TrimSuffix(pattern, ".*")); ok {
		prefixes := make([]string, len(topics))
		for i, topic := range topics {
			prefixes[i] = topic[:min(len(topic), len(prefix))]
		}
		if meant := nearest(prefix, prefixes); meant != "" {
			return didYouMean(regexp.QuoteMeta(meant) + ".*")
		}
	}
	if meant := nearest(pattern, topics); meant != "" { // for example, a stray space or quote
		return didYouMean(meant)
	}
	return ""
}

// NameHint suggests a correction for a name that is not among the topics. It returns "" if it has none.
func NameHint(name string, topics []string) string {
	if strings.ContainsAny(name, "*|,") {
		return "this must be the name of one topic, not a pattern or a list"
	}
	switch meant := nearest(name, topics); {
	case meant == "":
	case strings.EqualFold(meant, name):
		return "topic names are case-sensitive; " + didYouMean(meant)
	default:
		return didYouMean(meant)
	}
	for _, topic := range topics {
		if strings.HasPrefix(topic, name) {
			return `the whole name must match; the source has "` + topic + `"`
		}
	}
	return ""
}

// nearest returns the candidate that differs least from name, or "" if none is close enough to be a typo.
func nearest(name string, candidates []string) (best string) {
	const charactersPerTypo, maxTypos = 4, 3
	// A typo leaves at least one character intact.
	limit := min(max(1, len(name)/charactersPerTypo), maxTypos, len(name)-1)
	for _, candidate := range candidates {
		if max(len(candidate)-len(name), len(name)-len(candidate)) > limit {
			continue
		}
		if d := yamlconf.Distance(name, candidate); d <= limit {
			best = candidate
			limit = d - 1
		}
	}
	return best
}

func didYouMean(text string) string { return `did you mean "` + text + `"?` }
