package journeys

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/simulation"
	"github.com/causeway-mirror/causeway/test/testkit"
)

func TestMain(m *testing.M) { simulation.Main(m) }

func TestJourneys(t *testing.T) {
	files, err := filepath.Glob("testdata/TestJourneys/*.txt")
	require.NoError(t, err)
	require.NotEmpty(t, files)

	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			simulation.Test(t, func(t *testing.T) {
				transcript := testkit.NewTranscript(t)
				c := newCompany(t, strings.HasPrefix(filepath.Base(file), "brokers-"))
				transcript.Replay(c.step)
				require.Empty(t, c.prometheus.firingAlerts(), "these critical alerts are still firing at the end of the journey")
			})
		})
	}
}

// A change of a command in the README must reach its journey.
func TestJourneysRunTheCommandsOfTheReadme(t *testing.T) {
	var journeys []string
	files, err := filepath.Glob("testdata/TestJourneys/readme-*.txt")
	require.NoError(t, err)
	for _, file := range files {
		journeys = append(journeys, readFile(t, file))
	}

	readme := readFile(t, "../../README.md")
	commands := regexp.MustCompile("(?:\nbin/|`)(causeway [^`\n]* --[^`\n]*)").FindAllStringSubmatch(readme, -1)
	require.NotEmpty(t, commands)
	for _, command := range commands {
		runs := func(journey string) bool { return strings.Contains(journey, "\n"+command[1]) }
		require.True(t, slices.ContainsFunc(journeys, runs), "no journey runs %s", command[1])
	}
}

func TestGuideShowsTheOutputOfAJourney(t *testing.T) {
	guide := readFile(t, "../../docs/guides/disaster-recovery.md")
	_, shown, found := strings.Cut(guide, "```text\n$ causeway failover --to dca1 --dry-run\n")
	require.True(t, found)
	shown, _, _ = strings.Cut(shown, "```")
	for _, part := range changingParts {
		shown = regexp.MustCompile(part.pattern).ReplaceAllString(shown, part.replacement)
	}

	words := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	require.Contains(t, words(readFile(t, "testdata/TestJourneys/outage.txt")), words(shown))
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(text)
}
