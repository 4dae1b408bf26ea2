package status

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const (
	runbookPath = "../../docs/reference/runbook.md"
	// generatedMark starts the generated part of the runbook. The text before it is written by hand.
	generatedMark = "<!-- The rest is generated from conditions.yaml and risks.go in internal/status. -->\n"
)

func TestRunbookMatchesTheConditions(t *testing.T) {
	t.Parallel()
	head, _, found := strings.Cut(readFile(t, runbookPath), generatedMark)
	require.True(t, found)

	parts := []string{head, generatedMark}
	for _, chapter := range chapters() {
		parts = append(parts, "\n## "+chapter.Title+"\n")
		if chapter.Intro != "" {
			parts = append(parts, paragraph(chapter.Intro))
		}
		for _, condition := range chapter.Conditions {
			parts = append(parts, section(condition))
		}
	}
	want := strings.Join(parts, "") + risksSection()
	testkit.Golden(t, runbookPath, want)
}

// The tests of package cli check the commands and the flags in the remedies.
func TestRemediesNameConfigKeysThatExist(t *testing.T) {
	t.Parallel()
	reference := readFile(t, "../../docs/reference/configuration.md")
	key := regexp.MustCompile("`((?:route|routes|clusters|worker|controller|coordination|offsets|server)\\.[a-z_.]+)[`:]")
	for _, e := range Catalogue() {
		for _, m := range key.FindAllStringSubmatch(e.Remedy+fmt.Sprint(e.In, e.Cases), -1) {
			listed := strings.Contains(reference, "\n| `"+m[1]+"` |")
			require.True(t, listed, "%s names the unknown config key %s", e.Code, m[1])
		}
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(text)
}

func section(condition TypeEntry) string {
	text := condition.Summary + " " + condition.Action
	if condition.Name.Ignorable() {
		text += " *Ignorable.*"
	}
	return "\n### " + string(condition.Name) + "\n" + paragraph(text)
}

func risksSection() string {
	lines := []string{
		"\n## Risks",
		paragraph("A refused cutover changes nothing, and names the risk of each blocker that `--accept RISK` can override. " +
			"The risks in bold can destroy data."),
		"| risk | consequence |",
		"|---|---|",
	}
	for _, risk := range Risks() {
		name := "`" + string(risk.Risk) + "`"
		if risk.Destroys {
			name = "**" + name + "**"
		}
		lines = append(lines, "| "+name+" | "+risk.Consequence+" |")
	}
	return strings.Join(lines, "\n") + "\n"
}

// paragraph wraps text at 120 columns, but not inside a code span or a link.
func paragraph(text string) string {
	var lines []string
	for _, word := range regexp.MustCompile("(?:`[^`]*`|\\[[^]]*]|\\S)+").FindAllString(text, -1) {
		if last := len(lines) - 1; last >= 0 && len(lines[last])+len(word) < 120 {
			lines[last] += " " + word
		} else {
			lines = append(lines, word)
		}
	}
	return "\n" + strings.Join(lines, "\n") + "\n"
}
