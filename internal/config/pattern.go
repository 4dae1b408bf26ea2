package config

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/causeway-mirror/causeway/internal/selection"
)

// Filter decides which topics of the source are mirrored.
type Filter struct {
	include, exclude []pattern
	lists            selection.Lists
}

// pattern is one RE2 expression that a topic's whole name must match.
type pattern struct {
	text string
	re   *regexp.Regexp
}

// plainName matches the characters that Kafka allows in a topic name.
var plainName = regexp.MustCompile(`^[a-zA-Z0-9._-]+$`)

func compilePattern(text string) (pattern, error) {
	if text == "" {
		return pattern{}, errors.New("is empty")
	}
	// Compile the pattern alone first. Inside the anchoring group, an invalid pattern such as "a)|(b" would compile.
	if _, err := regexp.Compile(text); err != nil {
		hint := ""
		if text == "*" {
			hint = ` (use ".*" to match all topics)`
		}
		return pattern{}, fmt.Errorf("invalid regular expression (RE2): %w%s", err, hint)
	}
	re, err := regexp.Compile(`^(?:` + text + `)$`)
	if err != nil {
		return pattern{}, fmt.Errorf("invalid regular expression (RE2): %w", err)
	}
	return pattern{text: text, re: re}, nil
}

// SkipReason returns the reason why a topic is not mirrored, or "" if it is mirrored.
func (f Filter) SkipReason(topic string, internal bool) string {
	if internal || selection.Internal(topic) {
		return "internal topic"
	}
	if selection.Reserved(topic) && !f.named(topic) {
		return "patterns skip topics that start with __; name the topic literally to mirror it"
	}
	if reason := f.Exclusion(topic); reason != "" {
		return reason
	}
	for _, p := range f.include {
		if p.re.MatchString(topic) {
			return ""
		}
	}
	return "matches no include pattern"
}

// Exclusion returns the reason why a topic is excluded. The reason quotes the first matching exclude pattern. The
// result is "" if no exclude pattern matches.
func (f Filter) Exclusion(topic string) string {
	for _, p := range f.exclude {
		if p.re.MatchString(topic) {
			return "matches the exclude pattern " + p.text
		}
	}
	return ""
}

// SplitPatterns splits a comma-separated list of regular expressions. A comma inside (), [] or {}, or after a
// backslash, is part of an expression.
func SplitPatterns(list string) []string {
	var (
		parts []string
		start int
		depth int
	)
	for i := 0; i < len(list); i++ {
		switch list[i] {
		case '\\':
			i++
		case '(', '[', '{':
			depth++
		case ')', ']', '}':
			depth--
		case ',':
			if depth == 0 {
				parts = append(parts, strings.TrimSpace(list[start:i]))
				start = i + 1
			}
		}
	}
	return append(parts, strings.TrimSpace(list[start:]))
}
