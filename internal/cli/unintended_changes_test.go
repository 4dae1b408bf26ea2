package cli

import (
	"compress/gzip"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestScheduledBackupKeepsItsFileWhileTheMirrorAwaitsARestore(t *testing.T) {
	t.Parallel()
	r := newRepairRig(t, "local", "orders", "clicks", "secret")
	r.start()
	r.run("wait", "backup --file "+r.file)
	before, err := os.ReadFile(r.file)
	require.NoError(t, err)
	r.loseState()
	r.start("--await-restore")
	r.await("causeway restore", "status")

	code, output := r.try("backup --file " + r.file)
	require.NotEqual(t, exitOK, code, output)
	after, err := os.ReadFile(r.file)
	require.NoError(t, err)
	require.Equal(t, before, after)
	r.run("restore "+r.file, "wait", "backup --file "+r.file)
}

func TestFailbackAfterARestoreDoesNotAwaitAnotherRestore(t *testing.T) {
	t.Parallel()
	r := newRepairRig(t, "local", "orders", "clicks", "secret")
	r.write(r.a, "orders")
	r.start()
	r.run("wait", "backup --file "+r.file)
	r.loseState()
	r.start("--await-restore")
	r.run("restore "+r.file, "wait", "promote --yes", "failback --yes", "wait --timeout 30s", "backup")
	r.run("promote --yes --reverse", "wait --timeout 30s", "backup")
}

func TestRejectedRemovalDoesNotExcludeTheTopic(t *testing.T) {
	t.Parallel()
	r := newRepairRig(t, "local", "orders", "clicks", "secret")
	r.start()
	r.run("wait")
	code, output := r.try("topics remove --yes ordrs")
	require.NotEqual(t, exitOK, code, output)
	require.NotContains(t, r.run("backup"), "ordrs")
}

func TestChangeWithAnUnknownOptionIsRejected(t *testing.T) {
	t.Parallel()
	fleet := newFakeCluster()
	base := serve(t, apiOf(t, "controller", leadership{fleet: fleet}))
	send := func(method, path, body string) int {
		request, err := http.NewRequestWithContext(t.Context(), method, base+"/api/v1"+path, strings.NewReader(body))
		require.NoError(t, err)
		request.Close = true
		response, err := http.DefaultClient.Do(request)
		require.NoError(t, err)
		defer response.Body.Close()
		return response.StatusCode
	}
	for _, row := range [][3]string{
		{"DELETE", "/topics/orders?dry_run=true", ""},
		{"DELETE", "/topics/orders?a;dry_run=true", ""},
		{"DELETE", "/topics/orders", `{"dry_run":true}`},
		{"POST", "/topics?dry_run=true", `{"topic":"audit"}`},
		{"POST", "/cutovers?dry_run=true", `{"kind":"promote"}`},
	} {
		require.Equal(t, http.StatusUnprocessableEntity, send(row[0], row[1], row[2]), row)
	}
	require.Equal(t, map[string]int32{"orders": 4}, fleet.topics)
	require.Equal(t, http.StatusNoContent, send("DELETE", "/topics/orders", "{}"))
}

func TestMistypedPatternFailsEveryCommandWithTwoRoutes(t *testing.T) {
	t.Parallel()
	r := newRepairRig(t, "local", "orders", "clicks", "secret", "audit")
	r.start()
	r.run("wait", "routes add extra --source source --target target --topics audit", "wait --topics audit")
	for command, topics := range map[string]string{
		"gaps list": "orders,audit", "partitions list": "orders,audit",
		"gaps accept --yes --route extra": "audit", "gaps export --route extra " + r.file: "audit", "offsets export --route extra": "audit",
	} {
		line := command + " --topics " + topics
		r.run(line)
		code, output := r.try(line + ",typo")
		require.Equal(t, exitFailure, code, "%s: %s", line, output)
		require.Contains(t, output, `"typo"`, line)
	}
	r.run("promote --yes --route extra", "gaps list --topics audit")
}

func TestDashIsNotTheNameOfAnOutputFile(t *testing.T) {
	t.Parallel()
	r := newRepairRig(t, "local", "orders", "clicks", "secret")
	r.start()
	r.run("wait")
	require.True(t, json.Valid([]byte(r.run("backup --file -"))))
	require.True(t, json.Valid([]byte(r.run("offsets export --file -"))))
	archive, err := gzip.NewReader(strings.NewReader(r.run("support-bundle --file -")))
	require.NoError(t, err)
	archive.Multistream(false) // the output of r.run ends with standard error
	_, err = io.Copy(io.Discard, archive)
	require.NoError(t, err)
	for _, line := range []string{"gaps export -", "promote --dry-run --report -"} {
		code, output := r.try(line)
		require.NotEqual(t, exitOK, code, output)
	}
	require.NoFileExists(t, "-")
}

func TestCompletionOffersNoInternalTopic(t *testing.T) {
	t.Parallel()
	r := newRepairRig(t, "local", "orders", "clicks", "secret", "audit", stateTopic)
	r.start()
	r.run("wait")
	_, offered, _ := command(t.Context(), "__complete", "topics", "add", "--api", r.process.api(t), "")
	require.Contains(t, offered, "audit")
	require.NotContains(t, offered, stateTopic)
}
