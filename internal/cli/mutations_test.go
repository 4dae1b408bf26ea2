package cli

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// serveFleet returns a leader's state, and a transcript of the commands for its API.
func serveFleet(t *testing.T) (*fakeCluster, *transcript) {
	t.Helper()
	fleet := newFakeCluster()
	return fleet, newTranscript(t, "--api", serve(t, apiOf(t, "controller", leadership{fleet: fleet})))
}

func TestTopicsPartitionsAndWorkersAreChanged(t *testing.T) {
	t.Parallel()
	fleet, tr := serveFleet(t)
	tr.run("topics add audit", "topics add views --partitions 7")
	require.Equal(t, map[string]int32{"orders": 4, "audit": 3, "views": 7}, fleet.topics)
	tr.run("topics expand views --partitions 9", "topics remove --yes audit -o json")
	require.Equal(t, map[string]int32{"orders": 4, "views": 9}, fleet.topics)

	p := route.Partition{Topic: "orders", Partition: 3}
	tr.run("partitions move --topic orders --partition 3 --worker mirror-2")
	require.Equal(t, "mirror-2", fleet.pins[p])
	tr.run("partitions move --topic orders --partition 3 --worker=")
	require.Empty(t, fleet.pins[p])

	tr.run("workers drain mirror-1", "workers list", "workers drain mirror-2", "workers enable mirror-2")
	require.Equal(t, map[string]bool{"mirror-1": true, "mirror-2": false}, fleet.drained)

	// No worker reports the result of this reset, so the command says where to look.
	tr.run("partitions reset --yes --topic orders --partition 3 --to 120")
	require.Equal(t, "120", fleet.resets[p].String())
}

func TestTopicRemoveWarnsAboutFillers(t *testing.T) {
	t.Parallel()
	mux := http.NewServeMux()
	mux.Handle("/", apiOf(t, "controller", leadership{fleet: newFakeCluster()}))
	mux.HandleFunc("GET /api/v1/partitions", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write([]byte(`{"items": [{"topic": "orders", "padding": {"to": 100}}]}`))
	})
	newTranscript(t, "--api", serve(t, mux)).run("topics remove --yes orders")
}

func TestPauseLimitAndRetryCommands(t *testing.T) {
	t.Parallel()
	fleet, tr := serveFleet(t)
	const of = " --topic orders --partition 3"
	for _, row := range []struct {
		line string
		want route.TopicSettings
	}{
		{"topics pause orders", route.TopicSettings{Paused: true}},
		{"topics resume orders", route.TopicSettings{}},
		{"topics limit orders --records-per-second 5000", limited(route.Limits{RecordsPerSecond: 5000})},
		{"topics limit orders --bytes-per-second 10MiB --records-per-second 20", limited(route.Limits{RecordsPerSecond: 20, BytesPerSecond: 10 << 20})},
		{"topics limit orders --bytes-per-second 0", route.TopicSettings{}},
		{"partitions pause" + of, partitionSettings(route.Settings{Paused: true})},
		{"partitions resume" + of, partitionSettings(route.Settings{})},
		{"partitions limit --bytes-per-second 1500" + of, partitionSettings(route.Settings{Limits: route.Limits{BytesPerSecond: 1500}})},
		{"partitions limit --records-per-second 0" + of, partitionSettings(route.Settings{})},
	} {
		tr.run(row.line)
		require.True(t, row.want.Equal(fleet.settings["orders"]), "%s: %v", row.line, fleet.settings)
	}

	tr.run("partitions retry"+of, "dead-letters retry orders", "dead-letters list orders")
	require.Equal(t, map[route.Partition]bool{{Topic: "orders", Partition: 3}: true}, fleet.retried)
}

func limited(l route.Limits) route.TopicSettings {
	return route.TopicSettings{Limits: l}
}

// partitionSettings returns topic settings in which only partition 3 has settings.
func partitionSettings(s route.Settings) route.TopicSettings {
	var t route.TopicSettings
	t.Set(3, s)
	return t
}

func TestResetPrintsItsResult(t *testing.T) {
	t.Parallel()
	single := newFakeOperator()
	tr := newTranscript(t, "--api", serve(t, apiOf(t, "controller", &single)))
	// The warning of the reset to the target must not appear again after the next reset.
	for _, to := range []string{"earliest", "latest", "2023-01-02T15:04:05Z", "target", "120"} {
		tr.run("partitions reset --yes --topic orders --partition 3 --to " + to)
		require.Equal(t, to, single.resets[route.Partition{Topic: "orders", Partition: 3}].String())
	}
}

func TestABackupIsRestored(t *testing.T) {
	t.Parallel()
	fleet, tr := serveFleet(t)
	file := filepath.Join(t.TempDir(), "backup.json")
	tr.run("backup --file "+file, "backup -o json", "backup -o yaml", "backup --file "+file+"/below")
	saved, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, string(saved), exits(t, exitOK, "backup", tr.flags...))
	left, err := os.ReadDir(filepath.Dir(file))
	require.NoError(t, err)
	require.Len(t, left, 1, "no temporary file remains")

	fleet.topics = map[string]int32{}
	tr.run("restore " + file)
	require.Equal(t, map[string]int32{"orders": 4}, fleet.topics)
}

func TestRejectedCommandsChangeNothing(t *testing.T) {
	t.Parallel()
	fleet, tr := serveFleet(t)
	tr.replay()
	require.Equal(t, map[string]int32{"orders": 4}, fleet.topics)
	require.Empty(t, fleet.settings)
	require.Empty(t, fleet.resets)
}

func TestWorkerRefersAdminCommandsToController(t *testing.T) {
	t.Parallel()
	worker := serve(t, apiOf(t, "worker", nil))
	backup := writeFile(t, `{"v":1}`)
	for _, line := range []string{
		"topics add orders", "topics remove --yes orders", "topics expand orders --partitions 3", "workers list", "workers drain w1", "backup", "restore " + backup,
		"partitions move --topic orders --partition 0 --worker w1", "partitions retry --topic orders --partition 0", "topics pause orders",
		"partitions reset --yes --topic orders --partition 0 --to latest", "topics limit orders --records-per-second 1",
	} {
		require.Contains(t, exits(t, exitFailure, line, "--api", worker), "controller", line)
	}
	newTranscript(t, "--api", worker).run("topics add orders")
}

// The standby forwards the method, body and token to the leader.
func TestStandbyForwardsToLeader(t *testing.T) {
	t.Parallel()
	fleet := newFakeCluster()
	file := writeFile(t, "  s3cret\n")
	guarded := func(cfg *api.Config) { cfg.TokenFile = file }
	web := httptest.NewUnstartedServer(nil)
	leader := "http://" + web.Listener.Addr().String()
	web.Config.Handler = apiAt(t, leader, "controller", leadership{fleet: fleet}, guarded)
	web.Start()
	t.Cleanup(web.Close)
	standby := serve(t, apiOf(t, "controller", leadership{leader: leader}, guarded))

	newTranscript(t, "--api", standby).run(
		"topics add audit", "topics add audit --token-file "+file, "topics remove --yes orders --token-file "+file,
	)
	require.Equal(t, map[string]int32{"audit": 3}, fleet.topics)
}

func TestResponsesWithoutALeader(t *testing.T) {
	t.Parallel()
	proxy := func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "upstream is down\nsee log", http.StatusBadGateway)
	}
	tr := newTranscript(t)
	tr.Define("STANDBY_OF_DEAD_LEADER", serve(t, apiOf(t, "controller", leadership{leader: "http://127.0.0.1:1"})))
	tr.Define("STANDBY_WITHOUT_LEADER", serve(t, apiOf(t, "controller", leadership{})))
	tr.Define("PROXY", serve(t, http.HandlerFunc(proxy)))
	tr.replay()
}

func TestTokenIsNotSentAfterRedirectToHTTP(t *testing.T) {
	t.Parallel()
	plain := serve(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("%s came with %v", r.URL, r.Header) }))
	secure := httptest.NewTLSServer(http.RedirectHandler(plain+"/api/v1/topics", http.StatusTemporaryRedirect))
	t.Cleanup(secure.Close)
	code, _, stderr := command(t.Context(), "topics", "add", "audit", "--api", secure.URL, "--api-ca", caFileOf(t, secure), "--token-file", writeFile(t, "s3cret"))
	require.Equal(t, exitFailure, code)
	require.Contains(t, stderr, "http 307")
	require.NotContains(t, stderr, "s3cret")
}

func TestTheCertificateIsChecked(t *testing.T) {
	t.Parallel()
	secure := httptest.NewTLSServer(apiOf(t, "controller", leadership{fleet: newFakeCluster()}))
	t.Cleanup(secure.Close)
	exits(t, exitOK, "topics add audit --api", secure.URL, "--api-ca", caFileOf(t, secure))
	require.Contains(t, exits(t, exitFailure, "topics pause orders --api", secure.URL), "x509")
}

func TestTheTokenIsNeverLogged(t *testing.T) {
	t.Parallel()
	file := writeFile(t, "s3cret")
	base := serve(t, apiOf(t, "controller", leadership{fleet: newFakeCluster()}, func(cfg *api.Config) { cfg.TokenFile = file }))
	code, stdout, stderr := command(t.Context(), "topics", "add", "audit", "--api", base, "--token-file", file, "--log-level", "trace")
	require.Equal(t, exitOK, code, stderr)
	require.Contains(t, stderr, "method=POST")
	require.NotContains(t, stdout+stderr, "s3cret")
}

func TestTokenFileFromEnvironment(t *testing.T) {
	file := writeFile(t, "s3cret")
	t.Setenv("CAUSEWAY_TOKEN_FILE", file)
	base := serve(t, apiOf(t, "controller", leadership{fleet: newFakeCluster()}, func(cfg *api.Config) { cfg.TokenFile = file }))
	exits(t, exitOK, "topics add audit --api", base)
	_, help, _ := command(t.Context(), "topics", "add", "--help")
	require.NotContains(t, help, file)
}

func TestClientSettingsFromConfigFile(t *testing.T) {
	t.Parallel()
	token := writeFile(t, "s3cret")
	secure := httptest.NewTLSServer(apiOf(t, "controller", leadership{fleet: newFakeCluster()}, func(cfg *api.Config) { cfg.TokenFile = token }))
	t.Cleanup(secure.Close)
	cert, key := testkit.NewAuthority(t).Files(t, "mirror")
	_, port, _ := strings.Cut(strings.TrimPrefix(secure.URL, "https://"), ":")
	file := writeFile(t, "server: {listen: ':"+port+"', tls: {cert_file: "+cert+", key_file: "+key+", ca_file: "+caFileOf(t, secure)+"}, auth: {token_file: "+token+"}}")
	exits(t, exitOK, "topics add audit --config", file)
	rejection := exits(t, exitFailure, "topics add audit --config", file, "--token-file", writeFile(t, "other"))
	require.Contains(t, rejection, "http 401", "a flag overrides the file")
}

func TestOffsetsAreShownSavedAndSet(t *testing.T) {
	t.Parallel()
	single := newFakeOperator()
	mirror := &fakeMirror{}
	for p, committed := range []route.Offset{120, 0, -1} {
		mirror.partitions = append(mirror.partitions, status.Partition{Topic: "orders", Partition: int32(p), Committed: committed, SourceEnd: 5000, Copying: true})
	}
	single.mirror = mirror
	tr := newTranscript(t, "--api", serve(t, apiOf(t, "controller", &single)))
	file := filepath.Join(t.TempDir(), "offsets.json")

	tr.run("partitions list --topics orders", "offsets export --file "+file)
	require.Contains(t, exits(t, exitOK, "partitions list -o yaml", tr.flags...), "  committed: 120\n")
	exits(t, exitFailure, "offsets export", tr.flags...)
	require.NoFileExists(t, file, "one offset is unknown")
	require.FileExists(t, file+".partial")

	mirror.partitions = mirror.partitions[:2]
	tr.run("offsets export --file "+file, "offsets import --yes "+file)
	require.Contains(t, exits(t, exitOK, "offsets export", tr.flags...), `"route": "default"`)
	require.Len(t, single.resets, 2)
	require.Equal(t, "120", single.resets[route.Partition{Topic: "orders"}].String())

	tr.run("offsets export --file /nowhere/off.json", "partitions list --topics nope", "offsets export --topics ord.*,nope",
		`offsets import --yes 'file:{"v":1,"offsets":[{"topic":"orders","partition":9,"offset":1},{"topic":"nope","offset":1}]}'`,
		`offsets import --yes 'file:{"v":1,"offsets":[{"topic":"orders","offset":-1}]}'`,
		`offsets import --yes 'file:{"v":2}'`, "offsets import --yes file:nothing")
}

func TestCommandsThatLoseOrEndSomethingNeedConfirmation(t *testing.T) {
	t.Parallel()
	at := "--api=" + serve(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("unconfirmed request to %s", r.URL) }))
	newTranscript(t, at).replay()
}

func TestChangeWithAnUnknownOptionIsRejected(t *testing.T) {
	t.Parallel()
	fleet := newFakeCluster()
	server := harness.NewAPI(t, serve(t, apiOf(t, "controller", leadership{fleet: fleet}))+"/api/v1")
	for _, row := range [][3]string{
		{"DELETE", "/topics/orders?dry_run=true", ""},
		{"DELETE", "/topics/orders?a;dry_run=true", ""},
		{"DELETE", "/topics/orders", `{"dry_run":true}`},
		{"POST", "/topics?dry_run=true", `{"topic":"audit"}`},
		{"POST", "/cutovers?dry_run=true", `{"kind":"promote"}`},
	} {
		require.Equal(t, http.StatusUnprocessableEntity, server.Send(row[0], row[1], row[2]).Status, row)
	}
	require.Equal(t, map[string]int32{"orders": 4}, fleet.topics)
	require.Equal(t, http.StatusNoContent, server.Send("DELETE", "/topics/orders", "{}").Status)
}
