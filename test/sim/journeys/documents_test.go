package journeys

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

var (
	// excerptBlock matches a code block that shows steps of a journey. Its groups are the journey's name and the block's text.
	excerptBlock = regexp.MustCompile("(?ms)^```console journey=(\\S+)\n(.*?\n)```$")
	// anyExcerptFence matches every line that is meant to open such a block, also in a list or a quotation.
	anyExcerptFence = regexp.MustCompile("(?m)^[ \t>]*(```|~~~).*journey=.*")
	// prompt matches the line of one command in such a block.
	prompt = regexp.MustCompile(`(?m)^\$ (.*)\n`)
)

// performedStep is a step of a journey, with the output that a terminal would show at its end.
type performedStep struct{ commands, output string }

// documentPaths returns the absolute paths of the documents that can show a journey.
func documentPaths(t *testing.T) []string {
	t.Helper()
	root, err := filepath.Abs("../../..")
	require.NoError(t, err)
	pages, err := fs.Glob(os.DirFS(root), "docs/*/*.md")
	require.NoError(t, err)

	paths := []string{filepath.Join(root, "README.md")}
	for _, page := range pages {
		paths = append(paths, filepath.Join(root, page))
	}
	return paths
}

// checkExcerpts requires that a document shows the output of a journey's steps. With -update, it writes that output.
func checkExcerpts(t *testing.T, path, journey string, steps []performedStep) {
	t.Helper()
	shown := readFile(t, path)
	remaining := excerpts{t: t, path: path, steps: steps}

	current := excerptBlock.ReplaceAllStringFunc(shown, func(block string) string {
		match := excerptBlock.FindStringSubmatch(block)
		if match[1] != journey {
			return block
		}
		return "```console journey=" + journey + "\n" + remaining.render(match[2]) + "```"
	})
	if current != shown {
		testkit.Golden(t, path, current)
	}
}

// excerpts has the steps of a journey that follow the last one that a document has shown.
type excerpts struct {
	t     *testing.T
	path  string
	steps []performedStep
}

// render returns the text of a code block with the present output of its commands. An output that differs only in times
// and IDs stays as it is, because those change with each run.
func (e *excerpts) render(block string) string {
	var text strings.Builder
	shownOutputs := prompt.Split(block, -1)[1:]
	for i, match := range prompt.FindAllStringSubmatch(block, -1) {
		output := e.outputOf(strings.TrimPrefix(match[1], "bin/")) // the README runs the program from a clone
		if sameWords(withPlaceholders(shownOutputs[i]), withPlaceholders(output)) {
			output = shownOutputs[i]
		}
		text.WriteString(match[0] + output)
	}
	return text.String()
}

// outputOf returns the output of the next step with these commands.
func (e *excerpts) outputOf(commands string) string {
	i := slices.IndexFunc(e.steps, func(step performedStep) bool { return step.commands == commands })
	require.NotEqual(e.t, -1, i, "%s shows a step that the journey does not have at this point: %s", e.path, commands)
	output := e.steps[i].output
	e.steps = e.steps[i+1:]
	return output
}

func sameWords(a, b string) bool { return slices.Equal(strings.Fields(a), strings.Fields(b)) }

// terminalOutput removes the journey's own lines from the output of a step, and the lines that depend on its speed.
func terminalOutput(output string) string {
	ownLines := regexp.MustCompile(`(?m)^(exit code \d+|ok|job %\d+|` + progressLine + `)\n`)
	host, _ := os.Hostname()
	output = ownLines.ReplaceAllString(output, "")
	output = regexp.MustCompile(`\b`+regexp.QuoteMeta(host)+`(-\w{6})\b`).ReplaceAllString(output, "host$1")

	output = strings.Trim(output, "\n")
	if output == "" {
		return ""
	}
	return output + "\n"
}

// Nothing would compare the output in a block that is indented, or whose journey was renamed.
func TestEveryExcerptIsChecked(t *testing.T) {
	for _, path := range documentPaths(t) {
		text := readFile(t, path)
		unchecked := anyExcerptFence.FindAllString(excerptBlock.ReplaceAllString(text, ""), -1)
		require.Empty(t, unchecked, "%s: write the fence as \"```console journey=NAME\", and do not indent the block", path)

		for _, block := range excerptBlock.FindAllStringSubmatch(text, -1) {
			files, err := filepath.Glob("testdata/*Journeys/" + block[1] + ".txt")
			require.NoError(t, err)
			require.Len(t, files, 1, "%s names the journey %s", path, block[1])
		}
	}
}
