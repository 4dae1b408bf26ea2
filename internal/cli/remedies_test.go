package cli

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/summary"
	"github.com/causeway-mirror/causeway/internal/cmdline"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestCommandsInRemediesHaveTheirRequiredArguments(t *testing.T) {
	t.Parallel()
	for _, e := range status.Catalogue() {
		for _, line := range mentionedLines(e.Remedy + fmt.Sprint(e.In)) {
			require.NoError(t, parseCommand(t, line), "%s: %s", e.Code, line)
		}
		for _, line := range mentionedLines(cmdline.Scope{Route: "east"}.Complete(e.Remedy)) {
			require.NoError(t, parseCommand(t, line), "%s: %s", e.Code, line)
		}
	}
}

func TestPrintedCommandsKeepTheFlagsThatTheServerDoesNotKnow(t *testing.T) {
	t.Parallel()
	blocker := finding.Finding{Effect: finding.Refuses, Condition: status.Lagging.OfRoute("")}
	blocker.Remedy = "Run `causeway failback --timeout 30m`, `causeway cutovers undo` or `causeway version`."
	address := (&fakeCutovers{blockers: []finding.Finding{blocker}}).serve(t)
	token := writeFile(t, "s3cret")
	export := filepath.Join(t.TempDir(), "stranded")

	_, stdout, stderr := command(t.Context(), "failback", "--yes", "--export-stranded", export, "--accept", "stranded_records",
		"--api", strings.Replace(address, "//", "//user:s3cret@", 1), "--token-file", token)
	connection := " --api " + address + " --token-file " + token
	require.Subset(t, cmdline.Commands(stdout+stderr), []string{
		"causeway failback --timeout 30m --accept stranded_records --export-stranded " + export + connection,
		"causeway cutovers undo" + connection,
		"causeway version",
	})
	require.NotContains(t, stdout+stderr, "s3cret")
}

func TestFileWithoutAListenAddressKeepsTheAddressOfTheEnvironment(t *testing.T) { //nolint:paralleltest // it sets a variable
	address := func(name string) string {
		return strings.TrimPrefix(serveRoutes(t, map[string]string{"routes": `{"routes":[{"name":"` + name + `"}]}`}), "--api=http://")
	}
	t.Setenv("CAUSEWAY_API", address("of-variable"))
	require.Contains(t, exits(t, exitOK, "routes list --config", writeFile(t, "log: {level: info}")), "of-variable")
	require.Contains(t, exits(t, exitOK, "routes list --config", writeFile(t, "server: {listen: '"+address("of-file")+"'}")), "of-file")
}

func TestHeadlineOfARouteWithSomeHaltedPartitions(t *testing.T) {
	t.Parallel()
	r := &status.Route{State: status.StateDegraded, Summary: status.ACLMissing.Entry().Summary}
	testkit.NewTranscript(t).Add("a missing ACL", summary.Verdict(r, summary.Context{}))
}
