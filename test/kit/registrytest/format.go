package registrytest

import (
	"bytes"
	"encoding/json"
	"errors"
	"regexp"
	"strings"
)

// formatText returns the text that the registry stores, and a canonical text for comparisons.
func formatText(format Format, schema Schema) (text, canonical string, err error) {
	if strings.TrimSpace(schema.Text) == "" {
		return "", "", errors.New("the text is empty")
	}

	var compact, sorted string
	switch schema.Type {
	case typeAvro, typeJSON:
		var buffer bytes.Buffer
		if err := json.Compact(&buffer, []byte(schema.Text)); err != nil {
			return "", "", err
		}
		compact = buffer.String()
		sorted, err = sortJSON(compact)
		if err != nil {
			return "", "", err
		}
		canonical = sorted
	case typeProtobuf:
		compact = formatProtobuf(schema.Text, false)
		sorted = formatProtobuf(schema.Text, true)
		canonical = compact
	default:
		return "", "", errors.New("the schema type is unknown")
	}

	switch format {
	case FormatCompact:
		return compact, canonical, nil
	case FormatSorted:
		return sorted, canonical, nil
	default:
		return schema.Text, canonical, nil
	}
}

// sortJSON returns compact JSON with sorted keys.
func sortJSON(text string) (string, error) {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber() // A float64 would change large integer defaults.
	var value any
	if err := decoder.Decode(&value); err != nil {
		return "", err
	}

	var sorted strings.Builder
	encoder := json.NewEncoder(&sorted)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		return "", err
	}
	return strings.TrimSuffix(sorted.String(), "\n"), nil
}

// protobufToken matches a comment, a string, a separator, or a word.
var protobufToken = regexp.MustCompile(`(?s)//[^\n]*|/\*.*?\*/|` +
	`"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|[{};=]|[^\s{};="'/]+`)

// formatProtobuf writes one statement on each line. An empty line precedes each top-level block.
func formatProtobuf(text string, keepComments bool) string {
	var output strings.Builder
	var words, comments []string
	depth := 0

	writeStatement := func(end string) {
		indent := strings.Repeat("  ", depth)
		for _, comment := range comments {
			output.WriteString(indent + "// " + comment + "\n")
		}
		output.WriteString(indent + strings.Join(words, " ") + end + "\n")
		words = nil
		comments = nil
	}

	for _, token := range protobufToken.FindAllString(text, -1) {
		switch {
		case strings.HasPrefix(token, "/"):
			if keepComments {
				content := strings.Fields(strings.Trim(token, "/*"))
				comments = append(comments, strings.Join(content, " "))
			}
		case token == ";":
			writeStatement(";")
		case token == "{":
			if depth == 0 && output.Len() > 0 {
				output.WriteString("\n")
			}
			writeStatement(" {")
			depth++
		case token == "}":
			depth = max(depth-1, 0)
			writeStatement("}")
		default:
			words = append(words, token)
		}
	}
	if len(words) > 0 {
		writeStatement("")
	}
	return output.String()
}
