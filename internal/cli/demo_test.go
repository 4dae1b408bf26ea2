package cli

import (
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/testkit"
)

func TestDemoReusesItsDirectory(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	dir := t.TempDir()
	var records []int
	for _, rate := range []string{"1000", "10"} {
		code, stdout, stderr := command(t.Context(), words("demo --for 500ms --listen 127.0.0.1:0 --rate "+rate+" --dir "+dir)...)
		require.Equal(t, exitOK, code, stdout+stderr)
		require.Empty(t, stderr)
		require.Contains(t, stdout, "http://127.0.0.1:")
		verdict := regexp.MustCompile(`equal: ([0-9,]+) records`).FindStringSubmatch(stdout)
		require.NotNil(t, verdict, stdout)
		n, err := strconv.Atoi(strings.ReplaceAll(verdict[1], ",", ""))
		require.NoError(t, err)
		records = append(records, n)
	}
	require.GreaterOrEqual(t, records[1], records[0], "the second demo has the records of the first one")
}

// The embedded test clusters track one epoch per producer instead of per partition. An offset reset bumps the epoch of
// one partition, so they would then reject the batches of all other partitions.
func TestEndlessDemoRejectsResetsAndEndsCleanly(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	p := start(t, "demo", "--rate", "10", "--listen", "127.0.0.1:0")
	at := "--api=" + p.api(t)
	exits(t, exitOK, "wait --timeout 2m", at)

	// Each reason is printed once.
	newTranscript(t, at).run(
		"partitions reset --yes --topic orders --partition 0 --to earliest",
		`offsets import --yes 'file:{"v":1,"offsets":[{"topic":"orders","offset":0},{"topic":"orders","partition":1,"offset":0}]}'`,
	)
	exits(t, exitOK, "wait --timeout 2m", at)
	p.end(t)
}

func TestFailoverDemo(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	code, stdout, stderr := command(t.Context(), "demo", "--failover", "--for", "1s", "--rate", "500", "--listen", "127.0.0.1:0")
	require.Equal(t, exitOK, code, stdout+stderr)
	require.Contains(t, stdout, "verdict:")
	require.Empty(t, stderr, "log lines interrupt the steps")
}
