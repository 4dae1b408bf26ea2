package cmdline

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

var (
	plainWord = regexp.MustCompile(`^[\w.:@/+-]+$`)
	// plainWords has no capital letter after a space, because such a word could be replaced as a placeholder.
	plainWords = regexp.MustCompile(`^[\w.-]*( [a-z0-9][\w.-]*)*$`)
	topicName  = regexp.MustCompile(`^[\w.-]{1,249}$`)
)

// Quote returns a name as one word of a POSIX shell. Kafka clients and gateways can choose any bytes for their names.
//
// Special characters become octal escapes, so that the result has no backquote that would end its code span, and nothing
// that a shell would execute if an operator copied only a part of it.
func Quote(name string) string {
	switch {
	case plainWord.MatchString(name):
		return name
	case plainWords.MatchString(name):
		return "'" + name + "'"
	}

	var quoted strings.Builder
	for i := range len(name) {
		if plainWord.MatchString(name[i : i+1]) {
			quoted.WriteByte(name[i])
		} else {
			fmt.Fprintf(&quoted, `\%03o`, name[i])
		}
	}
	return "$'" + quoted.String() + "'"
}

// withArguments replaces the placeholder for the positional arguments of a command line.
func withArguments(line, placeholder string, names ...string) string {
	return withQuotedArguments(line, placeholder, Quote, names)
}

func withQuotedArguments(line, placeholder string, quote func(string) string, names []string) string {
	before, after, found := strings.Cut(line+" ", " "+placeholder+" ")
	// A shell ends an argument at a NUL byte, so the command would apply to another name.
	if !found || strings.Contains(strings.Join(names, ""), "\x00") {
		return line
	}

	words := make([]string, len(names))
	for i, name := range names {
		words[i] = quote(name)
	}
	if slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, "-") }) {
		return before + " " + after + "-- " + strings.Join(words, " ") // otherwise the name would be a flag
	}
	return strings.TrimSpace(before + " " + strings.Join(words, " ") + " " + after)
}

// WithGroup replaces the placeholder GROUP in the commands that a text has in backquotes. It keeps the placeholder for a
// very long name, because plans store their commands.
func WithGroup(text, group string) string {
	const maxGroupBytes = 1000
	if len(group) > maxGroupBytes {
		return text
	}
	return Rewrite(text, func(line string) string { return withArguments(line, "GROUP", group) })
}

var gatewayCommand = regexp.MustCompile("`causeway gateways remove ID( [^`]*)?`")

// WithGateways replaces `causeway gateways remove ID` in a text with one command for each of the first gateways.
func WithGateways(text string, ids ...string) string {
	const maxCommands = 5
	if len(ids) == 0 {
		return text
	}
	return gatewayCommand.ReplaceAllStringFunc(text, func(quoted string) string {
		var commands []string
		for _, id := range ids[:min(len(ids), maxCommands)] {
			commands = append(commands, "`"+withArguments(strings.Trim(quoted, "`"), "ID", id)+"`")
		}
		if len(ids) > maxCommands {
			commands = append(commands, "the same command for the other gateways")
		}
		return strings.Join(commands, " and ")
	})
}

// RemoveGateway returns the command that ends the registration of a gateway, in backquotes.
func RemoveGateway(routeName, id string) string {
	return WithGateways("`"+Scope{Route: routeName}.Line("gateways remove ID")+"`", id)
}
