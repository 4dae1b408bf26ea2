package cmdline

import (
	"regexp"
	"slices"
	"strings"
	"time"
)

// DefaultTimeout is the default of --timeout for all cutovers.
const DefaultTimeout = 5 * time.Minute

// Cutover holds the options of a cutover command. Every command that repeats or varies the operator's command is built
// from one, so that no option is forgotten. It has neither --yes nor --dry-run.
type Cutover struct {
	Kind       string // promote, failover, failback, rebuild, undo or retire
	To         string
	Reverse    bool
	Rebuild    bool
	Patterns   []string // regular expressions for the topics
	Accept     []string
	ExportFile string
	Timeout    time.Duration // 0 means the default
	Route      string
}

// Subcommand returns the words that follow `causeway`, such as "cutovers undo".
func (c Cutover) Subcommand() string {
	switch c.Kind {
	case "rebuild":
		return "topics rebuild"
	case "undo", "retire":
		return "cutovers " + c.Kind
	}
	return c.Kind
}

// String returns the command line.
func (c Cutover) String() string {
	line := "causeway " + c.Subcommand()
	if c.Kind == "rebuild" {
		line += " TOPIC"
	}
	if c.Reverse {
		line += " --reverse"
	}
	if c.Rebuild {
		line += " --rebuild"
	}
	if c.To != "" {
		line += " --to " + c.To
	}
	if len(c.Patterns) > 0 && c.Kind != "rebuild" {
		line += patternsFlag(c.Patterns)
	}
	if len(c.Accept) > 0 {
		line += " --accept " + strings.Join(slices.Compact(slices.Sorted(slices.Values(c.Accept))), ",")
	}
	if c.ExportFile != "" {
		line += " --export-stranded " + Quote(c.ExportFile)
	}
	if c.Timeout != 0 && c.Timeout != DefaultTimeout {
		line += " --timeout " + shortDuration(c.Timeout)
	}
	if c.Route != "" {
		line += " --route " + c.Route
	}

	if c.Kind == "rebuild" && len(c.Patterns) > 0 {
		return withQuotedArguments(line, "TOPIC", quotePattern, topicArguments(c.Patterns))
	}
	return line
}

// Accepting returns a copy that also accepts some risks.
func (c Cutover) Accepting(risks ...string) Cutover {
	c.Accept = slices.Concat(c.Accept, risks)
	return c
}

// IsRepeatedBy reports whether a command line starts the same cutover for the same topics.
func (c Cutover) IsRepeatedBy(line string) bool {
	same := Cutover{Kind: c.Kind, To: c.To, Reverse: c.Reverse, Rebuild: c.Rebuild, Patterns: c.Patterns}
	rest, found := strings.CutPrefix(line, same.String())
	return found && (rest == "" || otherOption.MatchString(rest))
}

// otherOption matches the flags that follow the topics in the result of Cutover.String.
var otherOption = regexp.MustCompile(`^ --(accept|export-stranded|timeout|route) `)

// patternsFlag returns --topics for some regular expressions.
func patternsFlag(patterns []string) string {
	list := strings.Join(patterns, ",")
	if strings.ContainsAny(list, "'`") {
		return " --topics " + Quote(list)
	}
	return " --topics '" + list + "'"
}

// quotePattern is like Quote, but keeps a pattern readable. Patterns come from an operator, not from a Kafka client.
func quotePattern(pattern string) string {
	if plainWord.MatchString(pattern) || strings.ContainsAny(pattern, "'`") {
		return Quote(pattern)
	}
	return "'" + pattern + "'"
}

// topicArguments returns the arguments of `topics rebuild`. It takes a name, or a pattern that has an asterisk.
func topicArguments(patterns []string) []string {
	arguments := slices.Clone(patterns)
	for i, pattern := range patterns {
		if name := strings.ReplaceAll(pattern, `\`, ""); regexp.QuoteMeta(name) == pattern {
			arguments[i] = name
		}
	}
	return arguments
}

// shortDuration returns 30m instead of 30m0s.
func shortDuration(d time.Duration) string {
	text := d.String()
	if d%time.Minute == 0 {
		text = strings.TrimSuffix(text, "0s")
	}
	if d%time.Hour == 0 {
		text = strings.TrimSuffix(text, "0m")
	}
	return text
}

// vary adds the options of c to the command of a remedy, if that command makes the same move. It leaves any other
// command alone, because an accepted risk must not spread to other topics, or to the other cluster.
func (c Cutover) vary(line string) string {
	remedy, ok := parseCutover(line)
	if !ok || !c.sameMove(remedy) {
		return line
	}

	varied := c.Accepting(remedy.Accept...)
	varied.ExportFile = remedy.ExportFile
	if remedy.Kind != c.Kind {
		varied.Kind = remedy.Kind
		varied.Reverse = remedy.Reverse
		varied.Accept = remedy.Accept // a risk of a failover is not one that a promote must take
	}
	if remedy.Timeout != 0 { // the remedy is to wait longer
		varied.Timeout = max(remedy.Timeout, 2*c.Timeout)
	}
	return varied.String()
}

// sameMove reports whether two commands move topics of one route in the same way. A promote and a failover do that if
// they have the same destination.
func (c Cutover) sameMove(other Cutover) bool {
	deletesMore := other.Rebuild && !c.Rebuild
	if c.Route != other.Route || c.To != other.To || deletesMore {
		return false
	}
	return c.Kind == other.Kind || c.To != ""
}

var cutoverCommand = regexp.MustCompile(`^causeway (?:cutovers )?(promote|failover|failback|undo|retire)\b(.*)`)

// parseCutover reads the command of a remedy. It fails for a dry run, and for a command that names its own topics.
func parseCutover(line string) (parsed Cutover, ok bool) {
	match := cutoverCommand.FindStringSubmatch(line)
	if match == nil {
		return Cutover{}, false
	}
	parsed.Kind = match[1]

	for _, flag := range strings.Split(match[2], " --")[1:] {
		switch name, value, _ := strings.Cut(flag, " "); name {
		case "reverse":
			parsed.Reverse = true
		case "rebuild":
			parsed.Rebuild = true
		case "to":
			parsed.To = value
		case "accept":
			parsed.Accept = strings.Split(value, ",")
		case "export-stranded":
			parsed.ExportFile = value
		case "timeout":
			parsed.Timeout, _ = time.ParseDuration(value) // a test parses every command of the catalogue
		case "route":
			parsed.Route = value
		default:
			return Cutover{}, false
		}
	}
	return parsed, true
}
