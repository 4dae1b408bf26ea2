package cmdline

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
)

// Rewrite changes the command lines that a text has in backquotes.
func Rewrite(text string, change func(line string) string) string {
	return quotedCommand.ReplaceAllStringFunc(text, func(quoted string) string {
		return "`" + change(strings.Trim(quoted, "`")) + "`"
	})
}

// RewriteJSON changes the command lines in a compact JSON document of the API. It changes only the fields that are
// written for people, because a name or a value of a Kafka client can look like a command.
func RewriteJSON(document []byte, change func(line string) string) []byte {
	program := []byte("causeway ")
	if !bytes.Contains(document, program) {
		return document
	}

	rewritten := make([]byte, 0, len(document))
	var key []byte
	for rest := document; len(rest) > 0; {
		var before, literal []byte
		before, literal, rest = cutString(rest)
		if bytes.HasPrefix(rest, []byte(":")) {
			key = bytes.Trim(literal, `"`)
		} else if bytes.Contains(literal, program) {
			literal = rewriteField(string(key), literal, change)
		}
		rewritten = append(append(rewritten, before...), literal...)
	}
	return rewritten
}

// cutString cuts JSON around its first string. The literal includes its quotes, and is empty if there is no string.
func cutString(document []byte) (before, literal, after []byte) {
	start := bytes.IndexByte(document, '"')
	for i := start + 1; start >= 0 && i < len(document); i++ {
		switch document[i] {
		case '\\':
			i++
		case '"':
			return document[:start], document[start : i+1], document[i+1:]
		}
	}
	return document, nil, nil
}

func rewriteField(key string, literal []byte, change func(line string) string) []byte {
	var text string
	if json.Unmarshal(literal, &text) != nil {
		return literal
	}
	switch key {
	case "command", "commands":
		text = change(text)
	case "remedy", "next", "message", "reason", "detail", "error", "text", "headline", "omitted", "label":
		text = Rewrite(text, change)
	default:
		return literal
	}

	encoded, err := json.Marshal(text)
	if err != nil {
		return literal
	}
	return encoded
}

// cutFlags cuts a command line before " -- ", which only arguments follow. The first part ends with a space.
func cutFlags(line string) (flags, arguments string) {
	if at := strings.Index(line, " -- "); at >= 0 {
		return line[:at+1], line[at+1:]
	}
	return line + " ", ""
}

// WithoutRoute removes --route from a command line, if it has the given name.
func WithoutRoute(line, name string) string {
	flags, arguments := cutFlags(line)
	return strings.TrimSpace(strings.Replace(flags, " --route "+name+" ", " ", 1) + arguments)
}

// WithFlag adds a flag to a command line that lacks it, or replaces its placeholder FILE.
func WithFlag(line, name, value string) string {
	flags, arguments := cutFlags(line)
	flag := "--" + name + " "
	if strings.Contains(flags, flag) {
		flags = strings.Replace(flags, flag+"FILE ", flag+Quote(value)+" ", 1)
	} else {
		flags += flag + Quote(value) + " "
	}
	return strings.TrimSpace(flags + arguments)
}

// WithAccepted adds a risk to the --accept of a command line.
func WithAccepted(line, risk string) string {
	before, after, found := strings.Cut(line, " --accept ")
	if !found {
		return WithFlag(line, "accept", risk)
	}
	if list, _, _ := strings.Cut(after, " "); slices.Contains(strings.Split(list, ","), risk) {
		return line
	}
	return before + " --accept " + risk + "," + after
}
