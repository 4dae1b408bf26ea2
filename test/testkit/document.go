package testkit

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Command is one command line of a document.
type Command struct {
	Words []string // split like a shell does; only single quotes are supported
	// Output is the text of the comment line after the command. It describes the expected output.
	Output string
}

var (
	fence = regexp.MustCompile("(?s)\n *```(sh|properties|yaml|json)(?: (?:test=)?([a-z0-9.-]+))?\n(.*?\n) *```")
	word  = regexp.MustCompile(`'([^']*)'|(\S+)`)
)

// CodeBlocks parses the code blocks of a Markdown text. It returns the files by the name in their fence ("```yaml NAME"),
// and the blocks of commands by their tag ("```sh test=TAG").
func CodeBlocks(t *testing.T, text string) (files map[string]string, blocks map[string][][]Command) {
	t.Helper()
	files, blocks = map[string]string{}, map[string][][]Command{}
	for _, m := range fence.FindAllStringSubmatch(text, -1) {
		switch kind, label, content := m[1], m[2], m[3]; {
		case kind == "sh":
			blocks[label] = append(blocks[label], commands(t, content))
		case label != "":
			files[label] = content
		}
	}
	return files, blocks
}

// commands parses a code block. Each line is a command, or a comment with the expected output of the previous command.
func commands(t *testing.T, content string) []Command {
	t.Helper()
	var block []Command
	for line := range strings.Lines(content) {
		line = strings.TrimSpace(line)
		if text, ok := strings.CutPrefix(line, "# "); ok {
			require.NotEmpty(t, block, "expected output without a command: %s", line)
			require.Empty(t, block[len(block)-1].Output, "more than one line of expected output: %s", text)
			block[len(block)-1].Output = text
			continue
		}
		require.False(t, strings.HasPrefix(line, "#"), "comment is not in the expected-output format: %s", line)
		var c Command
		for _, m := range word.FindAllStringSubmatch(line, -1) {
			c.Words = append(c.Words, m[1]+m[2])
		}
		require.NotEmpty(t, c.Words, "an empty line in a block of commands")
		c.Words[0] = strings.TrimPrefix(c.Words[0], "bin/")
		block = append(block, c)
	}
	return block
}
