package printable

import (
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Text escapes control characters, line breaks, tabs, bidirectional and invisible characters, and invalid UTF-8.
//
// Characters get the escapes of JSON, and a backslash is not escaped. A line of JSON therefore keeps its value, and a second
// call changes nothing.
func Text(text string) string {
	if utf8.ValidString(text) && !strings.ContainsFunc(text, hidden) {
		return text
	}

	var escaped strings.Builder
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		switch {
		case r == utf8.RuneError && size == 1:
			fmt.Fprintf(&escaped, `\x%02x`, text[0])
		case r == '\n':
			escaped.WriteString(`\n`)
		case r == '\t':
			escaped.WriteString(`\t`)
		case hidden(r):
			for _, unit := range utf16.AppendRune(nil, r) {
				fmt.Fprintf(&escaped, `\u%04x`, unit)
			}
		default:
			escaped.WriteRune(r)
		}
		text = text[size:]
	}
	return escaped.String()
}

// hidden reports whether a reader cannot see a character, or cannot distinguish it from a space.
func hidden(r rune) bool {
	const blankBraille = '\u2800'
	if r < utf8.RuneSelf {
		return !unicode.IsPrint(r)
	}
	ignorable := unicode.In(r, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector)
	return ignorable || r == blankBraille || !unicode.IsPrint(r)
}

// Writer applies Text to everything that is written. Each call of Write is at most one line: only a newline at its end is
// kept, because any other newline may come from a name.
type Writer struct{ To io.Writer }

// Write implements io.Writer.
func (w Writer) Write(text []byte) (int, error) {
	line := strings.TrimSuffix(string(text), "\n")
	if _, err := io.WriteString(w.To, Text(line)+string(text[len(line):])); err != nil {
		return 0, err
	}
	return len(text), nil
}

// Raw returns the destination of a Writer, or else w itself. Use it only for constants, binary data and escaped text.
func Raw(w io.Writer) io.Writer {
	if escaping, ok := w.(Writer); ok {
		return escaping.To
	}
	return w
}

// WriteDocument writes JSON or YAML. It keeps all newlines, because the encoder has handled those in names.
func WriteDocument(w io.Writer, document []byte) error {
	lines := strings.Split(string(document), "\n")
	for i := range lines {
		lines[i] = Text(lines[i])
	}
	_, err := io.WriteString(Raw(w), strings.Join(lines, "\n"))
	return err
}

// ErrorLines returns the escaped message of an error, with one line for each error of an errors.Join. Any other newline
// becomes a semicolon.
func ErrorLines(err error) []string { return strings.Split(errorText(err), "\n") }

func errorText(err error) string {
	var causes []error
	switch wrapper := err.(type) { //nolint:errorlint // this function visits each level itself
	case interface{ Unwrap() []error }:
		causes = wrapper.Unwrap()
	case interface{ Unwrap() error }:
		if cause := wrapper.Unwrap(); cause != nil {
			causes = []error{cause}
		}
	}

	var text strings.Builder
	rest := err.Error()
	for _, cause := range causes {
		before, after, found := strings.Cut(rest, cause.Error())
		if !found {
			continue
		}
		if before != "\n" {
			before = Sentence(before)
		}
		text.WriteString(before + errorText(cause))
		rest = after
	}
	return text.String() + Sentence(rest)
}

// Sentence is like Text, for a message that may list several errors. It separates their lines with semicolons.
func Sentence(message string) string { return Text(strings.ReplaceAll(message, "\n", "; ")) }
