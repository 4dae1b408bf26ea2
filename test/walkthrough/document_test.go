package walkthrough_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// document holds the files and commands in a document's code blocks.
type document struct {
	files  map[string]string  // by name
	blocks map[string][]block // command blocks, by the tag in their fence: "```sh test=TAG"
}

// block holds the commands of one sh code block.
type block []command

// command is one command line.
type command struct {
	words  []string
	status int    // expected HTTP status; 0 if the document gives none
	body   string // expected start of the response body or of the program's output
}

var (
	fence            = regexp.MustCompile("(?s)\n *```(sh|properties|yaml|json)(?: (?:test=)?([a-z0-9.-]+))?\n(.*?\n) *```")
	expectedResponse = regexp.MustCompile(`^([1-5][0-9][0-9])(?: (.*))?$`)
	word             = regexp.MustCompile(`'([^']*)'|(\S+)`)
)

func documentText(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "docs", name))
	require.NoError(t, err)
	return string(text)
}

// readDocument reads a file of docs/.
func readDocument(t *testing.T, name string) document {
	t.Helper()
	d := document{files: map[string]string{}, blocks: map[string][]block{}}
	for _, m := range fence.FindAllStringSubmatch(documentText(t, name), -1) {
		switch kind, label, content := m[1], m[2], m[3]; {
		case kind == "sh":
			d.blocks[label] = append(d.blocks[label], commands(t, content))
		case label != "":
			d.files[label] = content
		}
	}
	return d
}

// commands parses a code block. Each line is a command, or a comment with the expected output of the previous command.
func commands(t *testing.T, content string) block {
	t.Helper()
	var b block
	for line := range strings.Lines(content) {
		line = strings.TrimSpace(line)
		if text, ok := strings.CutPrefix(line, "# "); ok {
			require.NotEmpty(t, b, "expected output without a command: %s", line)
			b[len(b)-1].setExpected(t, text)
			continue
		}
		require.False(t, strings.HasPrefix(line, "#"), "comment is not in the expected-output format: %s", line)
		var c command
		for _, m := range word.FindAllStringSubmatch(line, -1) {
			c.words = append(c.words, m[1]+m[2])
		}
		require.NotEmpty(t, c.words, "an empty line in a block of commands")
		c.words[0] = strings.TrimPrefix(c.words[0], "bin/")
		b = append(b, c)
	}
	return b
}

// setExpected parses the documented output of a command.
func (c *command) setExpected(t *testing.T, text string) {
	t.Helper()
	require.True(t, c.status == 0 && c.body == "", "more than one line of expected output: %s", text)
	if c.body = text; c.words[0] != "curl" {
		return
	}
	m := expectedResponse.FindStringSubmatch(text)
	require.NotNil(t, m, "expected response does not start with an HTTP status: %s", text)
	c.status, _ = strconv.Atoi(m[1])
	c.body = m[2]
}
