package journeys

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/simulation"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestMain(m *testing.M) { simulation.Main(m) }

func TestJourneys(t *testing.T) { runJourneys(t) }

func TestLongJourneys(t *testing.T) {
	testkit.Integration(t)
	runJourneys(t)
}

// runJourneys runs the files in the directory that has the name of the test.
func runJourneys(t *testing.T) {
	t.Helper()
	files, err := filepath.Glob("testdata/" + t.Name() + "/*.txt")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	documents := documentPaths(t)

	for _, file := range files {
		name := strings.TrimSuffix(filepath.Base(file), ".txt")
		t.Run(name, func(t *testing.T) {
			simulation.Test(t, func(t *testing.T) {
				transcript := testkit.NewTranscript(t)
				c := newCompany(t, strings.HasPrefix(name, "brokers-"))
				transcript.Replay(c.step)
				require.Empty(t, c.prometheus.firingAlerts(), "these critical alerts are still firing at the end of the journey")
				for _, path := range documents {
					checkExcerpts(t, path, name, c.performed)
				}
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

	readme := readFile(t, "../../../README.md")
	commands := regexp.MustCompile("(?:\nbin/|`)(causeway [^`\n]* --[^`\n]*)").FindAllStringSubmatch(readme, -1)
	require.NotEmpty(t, commands)
	for _, command := range commands {
		runs := func(journey string) bool { return strings.Contains(journey, "\n"+command[1]) }
		require.True(t, slices.ContainsFunc(journeys, runs), "no journey runs %s", command[1])
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(text)
}
