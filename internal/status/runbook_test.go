package status

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/testkit"
)

const (
	runbookPath = "../../docs/reference/runbook.md"
	// codesHeading starts the generated part of the runbook. The text before it is written by hand.
	codesHeading = "\n## Codes\n"
	codesIntro   = "<!-- Generated from internal/status/catalogue.yaml. -->\n\nA route with a warning or an error is not healthy.\n"
)

func TestRunbookMatchesTheCatalogue(t *testing.T) {
	t.Parallel()
	have := readFile(t, runbookPath)
	head, _, found := strings.Cut(have, codesHeading)
	require.True(t, found)
	parts := []string{head, codesHeading, "\n", codesIntro}
	for i := range Catalogue() {
		parts = append(parts, section(&Catalogue()[i]))
	}
	want := strings.Join(parts, "") + readinessSection()
	testkit.Golden(t, runbookPath, want)
}

// The tests of package cli check the commands and the flags in the runbook.
func TestRemediesNameConfigKeysThatExist(t *testing.T) {
	t.Parallel()
	reference := readFile(t, "../../docs/reference/configuration.md")
	key := regexp.MustCompile("`((?:route|routes|clusters|worker|controller|coordination|offsets|server)\\.[a-z_.]+)[`:]")
	for _, e := range Catalogue() {
		for _, m := range key.FindAllStringSubmatch(e.Remedy+e.Details+fmt.Sprint(e.In), -1) {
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

var procedureNames = map[Procedure]string{
	InCutover:  "a cutover",
	InPromote:  "a promote",
	InReverse:  "a promote that reverses the route",
	InFailover: "a failover",
	InFailback: "a failback",
	InRebuild:  "a rebuild",
	InUndo:     "an undo",
	InRetire:   "a retirement",
	InHold:     "a client switch",
	InCancel:   "a cancellation",
}

// section returns the runbook entry of a code. It has no table, because the web UI cannot show one.
func section(e *Entry) string {
	severity := strings.ToUpper(string(e.Severity[:1])) + string(e.Severity[1:])
	remedy := regexp.MustCompile(`^None\b`).ReplaceAllString(e.Remedy, "Do nothing") // the paragraph has no label
	text := "\n### " + string(e.Code) + "\n" + paragraph(fmt.Sprintf("**%s:** %s.", severity, e.Summary)) + paragraph(remedy)
	if e.Details != "" {
		text += paragraph(e.Details)
	}
	var variants strings.Builder
	for _, procedure := range slices.Sorted(maps.Keys(e.In)) {
		if e.In[procedure].Remedy != "" {
			in := e.TextIn(procedure).General()
			remedy = strings.Replace(in.Remedy, "None.", "Do nothing.", 1)
			variants.WriteString(paragraph(fmt.Sprintf("**In %s:** %s. %s", procedureNames[procedure], in.Summary, remedy)))
		}
	}
	return text + variants.String()
}

// readinessSection lists the effects of the codes on the failover readiness.
func readinessSection() string {
	codes := func(intro string, matches func(Entry) bool) string {
		var names []string
		for _, e := range Catalogue() {
			if matches(e) {
				names = append(names, "`"+string(e.Code)+"`")
			}
		}
		slices.Sort(names)
		return paragraph(intro + " " + strings.Join(names, ", ") + ".")
	}
	return "\n## Failover readiness\n" +
		paragraph("Every code makes a route `not ready`, with these exceptions.") +
		codes("**Ready with limits:**", func(e Entry) bool { return e.Failover == ReadyWithLimits }) +
		codes("**No effect:**", func(e Entry) bool { return e.Failover == "" }) +
		codes("**No effect if listed in `route.readiness.ignore`:**", func(e Entry) bool { return e.Ignorable }) +
		codes("**Left to the own checks of a promote, which otherwise warns:**",
			func(e Entry) bool { return e.OnPromote == PromoteWarns })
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
