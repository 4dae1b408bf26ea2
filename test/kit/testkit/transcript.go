package testkit

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Transcript collects inputs and their outputs for the golden file testdata/TEST.txt, where TEST is the name of the test:
//
//	# A comment.
//	an input => the first line of its output
//	    the other lines of the output, except for empty ones
type Transcript struct {
	t         testing.TB
	path      string
	text      strings.Builder
	variables []variable
}

type variable struct{ name, value string }

const (
	arrow  = " => "
	indent = "    "
)

// changingParts differ between two runs of a test. A transcript has their placeholders instead.
var changingParts = []struct { //nolint:gochecknoglobals // a constant table
	pattern     *regexp.Regexp
	placeholder string
}{
	{regexp.MustCompile(`/[^\s"'=]*/Test[^\s/]*\d/\d{3}\b`), "TMP"}, // the result of t.TempDir
	{regexp.MustCompile(`127\.0\.0\.1:\d{5}\b`), "127.0.0.1:PORT"},
}

// NewTranscript returns an empty transcript. When the test ends, the transcript is compared with its file (see Golden).
func NewTranscript(t testing.TB) *Transcript {
	t.Helper()
	path, err := filepath.Abs(filepath.Join("testdata", t.Name()+".txt")) // the test may change its directory
	require.NoError(t, err)
	tr := &Transcript{t: t, path: path}
	t.Cleanup(func() {
		if !t.Failed() && !t.Skipped() && !panicking() { // otherwise -update would delete the inputs that have not run
			Golden(t, tr.path, tr.text.String())
		}
	})
	return tr
}

// Define makes $NAME stand for a value, in inputs and outputs.
func (tr *Transcript) Define(name, value string) {
	tr.variables = append(tr.variables, variable{"$" + name, value})
}

// Add appends an input and its output. A line break in the input is written as \n.
func (tr *Transcript) Add(input, output string) {
	tr.add(strings.ReplaceAll(tr.normalize(input), "\n", `\n`), output)
}

// Replay takes the inputs and the comments from the file, so a test needs no table of its own. To add a case, write a line
// with its input, and run the test with -update.
func (tr *Transcript) Replay(run func(input string) (output string)) {
	tr.t.Helper()
	text, err := os.ReadFile(tr.path)
	require.NoError(tr.t, err)
	for line := range strings.Lines(string(text)) {
		switch {
		case strings.HasPrefix(line, indent): // the previous output
		case line == "\n" || strings.HasPrefix(line, "#"):
			tr.text.WriteString(line)
		default:
			input, _, _ := strings.Cut(strings.TrimSuffix(line, "\n"), arrow)
			tr.add(input, run(tr.expand(input)))
		}
	}
}

// ErrorText returns the text of an error, or "ok" for nil.
func ErrorText(err error) string {
	if err == nil {
		return "ok"
	}
	return err.Error()
}

func (tr *Transcript) add(input, output string) {
	tr.t.Helper()
	require.NotEmpty(tr.t, strings.TrimSpace(output), "the output of %s", input)
	prefix := input + arrow
	for line := range strings.Lines(tr.normalize(output)) {
		if line = strings.TrimRight(line, " \n"); line != "" {
			fmt.Fprintln(&tr.text, prefix+line)
			prefix = indent
		}
	}
}

func (tr *Transcript) expand(input string) string {
	for _, v := range tr.variables {
		input = strings.ReplaceAll(input, v.name, v.value)
	}
	return strings.ReplaceAll(input, `\n`, "\n")
}

func (tr *Transcript) normalize(text string) string {
	for _, v := range tr.variables {
		text = strings.ReplaceAll(text, v.value, v.name)
	}
	for _, part := range changingParts {
		text = part.pattern.ReplaceAllString(text, part.placeholder)
	}
	return text
}
