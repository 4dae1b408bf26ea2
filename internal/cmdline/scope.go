package cmdline

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// The placeholders that a command in the catalogue may have.
const (
	topicsPlaceholder = " --topics TOPIC"
	routePlaceholder  = " --route ROUTE"
)

// topicArgumentsPlaceholder matches the commands that take the names of topics as their arguments.
var topicArgumentsPlaceholder = regexp.MustCompile(`(topics rebuild|sync apply) TOPIC`)

// oneTopicPlaceholder matches the commands that take the name of one mirrored topic.
var oneTopicPlaceholder = regexp.MustCompile(`(topics (?:remove|resume|limit)|--topic) TOPIC`)

// maxTopics is the number of topics that one command names.
const maxTopics = 100

// Scope is what a command applies to. Each field is optional.
type Scope struct {
	Topics   []string // the names of source topics
	Patterns []string // regular expressions, for a command that does not name Topics
	Route    string   // the name of the route; without it, a command omits --route
	// Source and Target are the cluster names for `--to SOURCE` and `--to TARGET`. Without a name, the placeholder stays.
	Source, Target string
	// Given is the operator's command. A command that makes the same move keeps its options.
	Given Cutover
}

// Line returns the command line for a subcommand with its arguments, such as "failback --rebuild". If Topics can be
// many, use Complete, which says when a command does not name all of them.
func (s Scope) Line(subcommand string) string {
	line := "causeway " + subcommand
	if len(s.Topics) > 0 {
		line += topicsPlaceholder
	}
	return s.limit(s.fill(line + routePlaceholder))
}

// selectsTopics matches the commands that apply to the whole route unless they have --topics.
var selectsTopics = regexp.MustCompile(`^causeway (promote|failover|failback|cutovers (undo|retire)|gaps (export|accept))\b`)

func appliesToRoute(line string) bool {
	return selectsTopics.MatchString(line) && !strings.Contains(line, " --topics ")
}

// limit adds the patterns to a command that would otherwise apply to the whole route.
func (s Scope) limit(line string) string {
	if len(s.Patterns) == 0 || !appliesToRoute(line) {
		return line
	}
	return line + patternsFlag(s.Patterns)
}

var quotedCommand = regexp.MustCompile("`(causeway|--route) [^`]*`")

// Complete replaces the placeholders of the commands that a text has in backquotes, and limits them to Patterns.
func (s Scope) Complete(text string) string {
	namesTopics := strings.Contains(text, topicsPlaceholder) || topicArgumentsPlaceholder.MatchString(text)
	if n := len(s.names()); n > maxTopics && namesTopics {
		text = strings.TrimSuffix(text, ".") +
			fmt.Sprintf(". The command names only the first %d of %d topics, so repeat it for the others.", maxTopics, n)
	}
	if len(s.names()) > 1 && oneTopicPlaceholder.MatchString(text) {
		text = strings.TrimSuffix(text, ".") + ". If a command names only the first topic, repeat it for the others."
	}
	return Rewrite(text, func(line string) string { return s.limit(s.Given.vary(s.fill(line))) })
}

// fill replaces the placeholders of one command. Without topics, their placeholder stays, because the command would
// otherwise apply to the whole route. A rebuild would then also delete the healthy topics.
func (s Scope) fill(line string) string {
	if s.Route == "" {
		line = strings.ReplaceAll(line, routePlaceholder, "")
	}
	line = strings.NewReplacer(
		" ROUTE", " "+cmp.Or(s.Route, "ROUTE"),
		"--to SOURCE", "--to "+cmp.Or(s.Source, "SOURCE"),
		"--to TARGET", "--to "+cmp.Or(s.Target, "TARGET"),
	).Replace(line)

	names := s.firstNames()
	if len(names) == 0 {
		return line
	}
	switch {
	case strings.Contains(line, "--topic TOPIC"):
		line = strings.ReplaceAll(line, "--topic TOPIC", "--topic "+names[0])
	case oneTopicPlaceholder.MatchString(line):
		line = withArguments(line, "TOPIC", names[0])
	case strings.HasPrefix(line, "causeway groups sync "): // its flag takes names instead of patterns
		line = strings.Replace(line, topicsPlaceholder, " --topics "+strings.Join(names, ","), 1)
	case topicArgumentsPlaceholder.MatchString(line):
		line = withArguments(line, "TOPIC", names...)
	}
	return strings.Replace(line, topicsPlaceholder, s.topicsFlag(), 1)
}

// topicsFlag returns the flag that selects exactly the topics, or the first maxTopics of them.
func (s Scope) topicsFlag() string {
	list := strings.Join(s.firstNames(), ",")
	if pattern := regexp.QuoteMeta(list); pattern != list { // a dot would also match the names of other topics
		return " --topics '" + pattern + "'"
	}
	return " --topics " + list
}

// names omits the names that Kafka does not allow. A client of a gateway can request a topic with any name.
func (s Scope) names() []string {
	sorted := slices.Compact(slices.Sorted(slices.Values(s.Topics)))
	return slices.DeleteFunc(sorted, func(name string) bool { return !topicName.MatchString(name) })
}

func (s Scope) firstNames() []string {
	names := s.names()
	return names[:min(len(names), maxTopics)]
}

// Commands returns the command lines that a text has in backquotes.
func Commands(text string) (lines []string) {
	for _, quoted := range quotedCommand.FindAllString(text, -1) {
		if line := strings.Trim(quoted, "`"); strings.HasPrefix(line, "causeway ") {
			lines = append(lines, line)
		}
	}
	return lines
}
