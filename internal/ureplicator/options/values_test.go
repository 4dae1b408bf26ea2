package options

import (
	"testing"

	"github.com/stretchr/testify/require"
)

var testOptions = []option{
	{name: "port", key: "controller.port", usage: "where to listen"},
	{name: "delay", key: "controller.delay", fallback: "120"},
	{name: "ratio", fallback: "0.5"},
	{name: "enabled", key: "controller.enabled", fallback: "true"},
}

func TestOneDashAndTwoMeanTheSame(t *testing.T) {
	for _, args := range [][]string{{"-port", "9000"}, {"--port", "9000"}, {"-port=9000"}} {
		v, err := parseArgs(args, testOptions, "help")
		require.NoError(t, err, args)
		require.Equal(t, 9000, v.integer("port"))
		require.Empty(t, v.warnings)
	}
}

// Existing start scripts may contain stray arguments and must keep working. A command line with only stray arguments is
// an error.
func TestStrayArgumentsCauseWarnings(t *testing.T) {
	v, err := parseArgs([]string{"backUpToGit", "-port", "9000", "more"}, testOptions, "help")
	require.NoError(t, err)
	require.Equal(t, 9000, v.integer("port"))
	require.Len(t, v.warnings, 2)
	require.Contains(t, v.warnings[0], `"backUpToGit"`)
	require.Contains(t, v.warnings[1], `"more"`)
	_, err = parseArgs([]string{"causeway.yaml"}, testOptions, "help")
	require.Regexp(t, `"causeway.yaml".*--config`, err)
}

func TestInvalidCommandLinesAreRejected(t *testing.T) {
	_, err := parseArgs([]string{"-prot", "1"}, testOptions)
	require.Regexp(t, `^-prot:.*"-port"`, err, "the option and the suggestion")
	_, err = parseArgs([]string{"-zookeeper", "a:1"}, testOptions)
	require.Regexp(t, `^-zookeeper:[^"]*$`, err, "the option without a suggestion")
	for _, args := range [][]string{{"-port"}, {"-port", "-delay", "1"}} {
		_, err = parseArgs(args, testOptions)
		require.ErrorContains(t, err, "-port:", args)
	}
	v, err := parseArgs([]string{"-help"}, testOptions, "help")
	require.NoError(t, err)
	require.True(t, v.isSet("help"))
	v, err = parseArgs([]string{"-delay", "-1"}, testOptions)
	require.NoError(t, err)
	require.Equal(t, -1, v.integer("delay"))
}

func TestOptionPrecedence(t *testing.T) {
	v, err := parseArgs([]string{"-delay", "5"}, testOptions)
	require.NoError(t, err)
	v.file = map[string]string{"controller.delay": "7", "controller.port": " 9001 ", "kafka.cluster.servers.a": "a:1"}
	require.Equal(t, 5, v.integer("delay"))
	require.Equal(t, 9001, v.integer("port"))
	require.InDelta(t, 0.5, v.number("ratio"), 0)
	require.True(t, v.boolean("enabled"))
	require.True(t, v.isSet("port"))
	require.False(t, v.isSet("ratio"))
}

func TestInvalidValueUsesDefaultAndWarnsOnce(t *testing.T) {
	v, err := parseArgs([]string{"-delay", "soon", "-enabled", "yes", "-ratio", "half"}, testOptions)
	require.NoError(t, err)
	require.Equal(t, 120, v.integer("delay"))
	require.Equal(t, 120, v.integer("delay"))
	require.True(t, v.boolean("enabled"))
	require.InDelta(t, 0.5, v.number("ratio"), 0)
	require.Len(t, v.warnings, 3)
	require.Regexp(t, `^-delay "soon".*"120"`, v.warnings[0], "the option, its value and the default")
}
