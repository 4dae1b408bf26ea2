package summary

import (
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/status"
)

// screenWidth is the number of columns for which lines are counted.
const screenWidth = 160

// Lines returns a summary as text. The terminal wraps long lines, so that a command can be copied.
func Lines(s *status.Summary) []string {
	var facts, exceptions, commands [][2]string
	for _, fact := range s.Facts {
		facts = append(facts, [2]string{fact.Label, fact.Text})
	}
	for _, exception := range s.Exceptions {
		exceptions = append(exceptions, exceptionRows(&exception)...)
	}
	var advice []string
	for _, next := range s.Next {
		if next.Command == "" {
			advice = append(advice, next.Label)
		} else {
			commands = append(commands, [2]string{next.Label + ":", next.Command})
		}
	}

	var lines []string
	paragraphs := [][]string{
		append([]string{s.Headline}, aligned(facts)...),
		append(aligned(exceptions), s.Omitted),
		append(aligned(commands), advice...),
	}
	for _, paragraph := range paragraphs {
		paragraph = slices.DeleteFunc(paragraph, func(line string) bool { return line == "" })
		if len(lines) > 0 && len(paragraph) > 0 {
			lines = append(lines, "")
		}
		lines = append(lines, paragraph...)
	}
	return lines
}

func exceptionRows(exception *status.Exception) [][2]string {
	rows := [][2]string{{exception.Label, exception.Text + " (" + string(exception.Condition) + ")"}}
	if exception.Remedy != "" {
		rows = append(rows, [2]string{"", exception.Remedy})
	}
	return rows
}

// aligned joins labels and texts in two columns.
func aligned(rows [][2]string) (lines []string) {
	width := 0
	for _, row := range rows {
		width = max(width, utf8.RuneCountInString(row[0]))
	}
	for _, row := range rows {
		lines = append(lines, row[0]+strings.Repeat(" ", width+2-utf8.RuneCountInString(row[0]))+row[1])
	}
	return lines
}

// Height returns the number of lines that some lines fill on a screen that wraps the long ones.
func Height(lines []string) (height int) {
	for _, line := range lines {
		height += 1 + max(0, utf8.RuneCountInString(line)-1)/screenWidth
	}
	return height
}

// Clock returns a time in UTC, rounded down to a second. It has the date unless that is the date of now.
func Clock(at, now time.Time) string {
	at = at.UTC()
	if at.Format(time.DateOnly) == now.UTC().Format(time.DateOnly) {
		return at.Format(time.TimeOnly) + " UTC"
	}
	return at.Format(time.DateTime) + " UTC"
}

// cluster returns a cluster's name for a sentence. The default names would read as roles, which they no longer are after
// a failback.
func cluster(name string) string {
	if name == "source" || name == "target" {
		return "cluster " + name
	}
	return name
}

// sentence makes a phrase that begins with a cluster or with a lowercase word a sentence. It never changes a name.
func sentence(phrase string) string {
	if rest, found := strings.CutPrefix(phrase, "cluster "); found {
		phrase = "Cluster " + rest
	}
	return phrase + "."
}

var (
	// role matches a command, which must not change, or a cluster's role and the next word.
	role = regexp.MustCompile("`[^`]*`" + `|\b([Tt])he (?:old )?(source|target)(?: cluster)?('s|[,;:)]|\.(?: |$)|$| [a-z]*)`)
	// partOfCluster matches the words after which the role describes something else, as in "the source topic".
	partOfCluster = regexp.MustCompile(`^ (brokers?|connectors?|logs?|offsets?|partitions?|topics?)$`)
)

// withNames replaces the roles of the clusters in a text of the catalogue.
func (c *Context) withNames(text string) string {
	return role.ReplaceAllStringFunc(text, func(match string) string {
		parts := role.FindStringSubmatch(match)
		if parts[2] == "" || partOfCluster.MatchString(parts[3]) {
			return match
		}
		name := c.Source
		if parts[2] == "target" {
			name = c.Target
		}

		switch {
		case name == "":
			return match
		case parts[1] == "T":
			return "Cluster " + name + parts[3]
		}
		return "cluster " + name + parts[3]
	})
}

// firstNames joins as many names as fit on about a line, and counts the others.
func firstNames(names []string, limit int) string {
	const maxLength = 120
	shown := 0
	for length := 0; shown < min(limit, len(names)); shown++ {
		length += len(names[shown]) + len(", ")
		if length > maxLength && shown > 0 {
			break
		}
	}
	if shown == len(names) {
		return human.And(names)
	}
	return human.AndMore(strings.Join(names[:shown], ", "), len(names)-shown)
}

// shorten cuts a text after a list item, a clause or else a word, but never within a command.
func shorten(text string, limit int) string {
	runes := []rune(text)
	if len(runes) <= limit {
		return text
	}
	text = string(runes[:limit])
	if strings.Count(text, "`")%2 == 1 {
		text = text[:strings.LastIndexByte(text, '`')]
	}
	if end := strings.LastIndex(text, "), "); end > 0 {
		return text[:end] + "), …"
	}
	if end := max(strings.LastIndex(text, "; "), strings.LastIndex(text, ". ")); end > len(text)/2 {
		return text[:end+1] + " …"
	}
	if end := strings.LastIndexByte(text, ' '); end > len(text)/2 {
		text = text[:end]
	}
	return strings.TrimSpace(text) + " …"
}
