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
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/testkit"
)

func TestTopicAddExpandAndRemove(t *testing.T) {
	t.Parallel()
	fleet := newFakeCluster()
	base := serve(t, apiOf(t, "controller", leadership{fleet: fleet}))
	require.Equal(t, "audit: added with 3 partitions", runOK(t, base, "topics add audit"))
	require.Equal(t, "views: added with 7 partitions", runOK(t, base, "topics add views --partitions 7"))
	require.Equal(t, map[string]int32{"orders": 4, "audit": 3, "views": 7}, fleet.topics)
	require.Equal(t, "views: 9 partitions", runOK(t, base, "topics expand views --partitions 9"))
	require.Equal(t, int32(9), fleet.topics["views"])
	require.Equal(t, "views: removed; its checkpoints and the target topic are kept", runOK(t, base, "topics remove --yes views"))
	require.Equal(t, []string{"audit", "orders"}, fleet.Topics())
}

func TestTopicRemoveWarnsAboutFillers(t *testing.T) {
	t.Parallel()
	mux := http.NewServeMux()
	mux.Handle("/", apiOf(t, "controller", leadership{fleet: newFakeCluster()}))
	mux.HandleFunc("GET /api/v1/partitions", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write([]byte(`{"items": [{"topic": "orders", "padding": {"to": 100}}]}`))
	})
	require.Contains(t, runOK(t, serve(t, mux), "topics remove --yes orders"), "filler")
}

// These commands work the same with one process and with many.
func TestPauseLimitAndRetryCommands(t *testing.T) {
	t.Parallel()
	single, fleet := newFakeOperator(), newFakeCluster()
	for base, o := range map[string]*fakeOperator{
		serve(t, apiOf(t, "controller", &single)):                  &single,
		serve(t, apiOf(t, "controller", leadership{fleet: fleet})): &fleet.fakeOperator,
	} {
		const of = " --topic orders --partition 3"
		p := route.Partition{Topic: "orders", Partition: 3}
		for _, row := range []struct {
			line, message string
			want          control.Topic
		}{
			{"topics pause orders", "orders: paused", control.Topic{Settings: control.Settings{Paused: true}}},
			{"topics resume orders", "orders: resumed", control.Topic{}},
			{"topics limit orders --records-per-second 5000", "orders: at most 5,000 records/s", limited(control.Limits{RecordsPerSecond: 5000})},
			{
				"topics limit orders --bytes-per-second 10MiB --records-per-second 20", "orders: at most 20 records/s and 10MiB/s",
				limited(control.Limits{RecordsPerSecond: 20, BytesPerSecond: 10 << 20}),
			},
			{"topics limit orders --bytes-per-second 0", "orders: no limit", control.Topic{}},
			{"partitions pause" + of, "orders-3: paused", partitionSettings(control.Settings{Paused: true})},
			{"partitions resume" + of, "orders-3: resumed", partitionSettings(control.Settings{})},
			{"partitions limit --bytes-per-second 1500" + of, "orders-3: at most 1500 bytes/s", partitionSettings(control.Settings{Limits: control.Limits{BytesPerSecond: 1500}})},
			{"partitions limit --records-per-second 0" + of, "orders-3: no limit", partitionSettings(control.Settings{})},
			{"partitions retry" + of, "orders-3: retry requested", control.Topic{}},
			{
				"dead-letters retry orders", "orders: replayed 3 records from orders.dead-letter; 1 rejected again, 0 skipped because they are not dead letters of this topic",
				control.Topic{},
			},
		} {
			require.Equal(t, row.message, runOK(t, base, row.line))
			require.True(t, row.want.Equal(o.settings["orders"]), "%s: %v", row.line, o.settings)
		}
		require.Equal(t, map[route.Partition]bool{p: true}, o.retried)
		code, listed, _ := command(t.Context(), "dead-letters", "list", "orders", "--api", base)
		require.Equal(t, exitOK, code)
		require.Contains(t, listed, "orders-3  1,006   orders-3  1.50 MB  oversized: MESSAGE_TOO_LARGE")
	}
}

func limited(l control.Limits) control.Topic {
	return control.Topic{Settings: control.Settings{Limits: l}}
}

// partitionSettings returns topic settings in which only partition 3 has settings.
func partitionSettings(s control.Settings) control.Topic {
	var t control.Topic
	t.Set(3, s)
	return t
}

func TestResetPrintsItsResult(t *testing.T) {
	t.Parallel()
	single, fleet := newFakeOperator(), newFakeCluster()
	p := route.Partition{Topic: "orders", Partition: 3}
	base := serve(t, apiOf(t, "controller", &single))
	for _, to := range []string{"earliest", "latest", "120", "2026-01-02T15:04:05Z"} {
		require.Equal(t, "orders-3: offset set to 120 (reset to "+to+"; it was 5000)", runOK(t, base, "partitions reset --yes --topic orders --partition 3 --to "+to))
		require.Equal(t, to, single.resets[p].String())
	}
	require.Contains(t, runOK(t, base, "partitions reset --yes --topic orders --partition 3 --to target"), "warning: some records are stored twice")
	require.NotContains(t, runOK(t, base, "partitions reset --yes --topic orders --partition 3 --to 120"), "warning", "the warning of an earlier reset")
	pending := runOK(t, serve(t, apiOf(t, "controller", leadership{fleet: fleet})), "partitions reset --yes --topic orders --partition 3 --to 120")
	require.Contains(t, pending, "orders-3: reset to 120 requested")
	require.Contains(t, pending, string(events.DuplicatesPossible), "the result is unknown, so the command says where to look")
	require.Equal(t, "120", fleet.resets[p].String())
	code, stdout, stderr := command(t.Context(), "partitions", "reset", "--yes", "--topic", "orders", "--partition", "9", "--to", "latest", "--api", base)
	require.Equal(t, exitFailure, code)
	require.Empty(t, stdout)
	require.Contains(t, stderr, `partition "orders-9" is not known (not_found, http 404)`)
}

func TestAPartitionIsMoved(t *testing.T) {
	t.Parallel()
	fleet := newFakeCluster()
	base := serve(t, apiOf(t, "controller", leadership{fleet: fleet}))
	p := route.Partition{Topic: "orders", Partition: 3}
	require.Equal(t, "orders-3: pinned to mirror-2; use --worker '' to unpin it",
		runOK(t, base, "partitions move --topic orders --partition 3 --worker mirror-2"))
	require.Equal(t, "mirror-2", fleet.pins[p])
	require.Equal(t, "orders-3: unpinned; the balancer may move it again", runOK(t, base, "partitions move --topic orders --partition 3 --worker="))
	require.Empty(t, fleet.pins[p])
}

func TestWorkerDrainAndEnable(t *testing.T) {
	t.Parallel()
	fleet := newFakeCluster()
	base := serve(t, apiOf(t, "controller", leadership{fleet: fleet}))
	require.Equal(t, "mirror-1: draining; its partitions are moving to other workers", runOK(t, base, "workers drain mirror-1"))
	code, stdout, stderr := command(t.Context(), "workers", "list", "--api", base)
	require.Equal(t, exitOK, code, stderr)
	require.Regexp(t, `(?m)^WORKER +STATE +PARTITIONS +RECORD-RATE +BYTE-RATE$`, stdout)
	require.Regexp(t, `(?m)^mirror-1 +draining +1 +1500/s +2\.00 MB/s$`, stdout)
	require.Regexp(t, `(?m)^mirror-2 +active `, stdout)
	require.Equal(t, "mirror-2: draining; it keeps its partitions until another worker is available", runOK(t, base, "workers drain mirror-2"))
	require.Equal(t, "mirror-2: enabled; it can receive partitions again", runOK(t, base, "workers enable mirror-2"))
	require.Equal(t, "mirror-1: enabled; it can receive partitions again", runOK(t, base, "workers enable mirror-1"))
	code, stdout, _ = command(t.Context(), "workers", "list", "-o", "json", "--filter", "draining", "--api", base)
	require.Equal(t, exitOK, code)
	require.Equal(t, "[]\n", stdout)
}

func TestABackupIsRestored(t *testing.T) {
	t.Parallel()
	fleet := newFakeCluster()
	base := serve(t, apiOf(t, "controller", leadership{fleet: fleet}))
	file := filepath.Join(t.TempDir(), "backup.json")
	require.Equal(t, file+": 1 topic with 4 partitions written", runOK(t, base, "backup --file "+file))
	code, stdout, stderr := command(t.Context(), "backup", "--api", base)
	require.Equal(t, exitOK, code, stderr)
	saved, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, string(saved), stdout)
	left, err := os.ReadDir(filepath.Dir(file))
	require.NoError(t, err)
	require.Len(t, left, 1, "no temporary file remains")
	fleet.topics = map[string]int32{}
	require.Equal(t, file+": restored 1 topic with 4 partitions", runOK(t, base, "restore "+file))
	require.Equal(t, map[string]int32{"orders": 4}, fleet.topics)
	code, _, stderr = command(t.Context(), "backup", "--file", filepath.Join(file, "below"), "--api", base)
	require.Equal(t, exitFailure, code)
	require.Contains(t, stderr, `--file "`+filepath.Join(file, "below")+`": cannot be written: not a directory`)
}

// A rejected command prints the server's message, exits with 1 and changes nothing.
func TestRejectedCommandsPrintTheServerError(t *testing.T) {
	t.Parallel()
	fleet := newFakeCluster()
	base := serve(t, apiOf(t, "controller", leadership{fleet: fleet}))
	for line, message := range map[string]string{
		"topics add orders":                                                  `topic "orders" is mirrored already (conflict, http 409)`,
		"topics add nope":                                                    `topic "nope" does not exist in the source cluster (not_found, http 404)`,
		"topics remove --yes nope":                                           `topic "nope" is not known (not_found, http 404)`,
		"topics expand nope --partitions 2":                                  `topic "nope" is not mirrored (not_found, http 404)`,
		"topics expand orders --partitions 2":                                `field "partitions" is 2, but the topic already has 4, and the partition count cannot be reduced (invalid, http 422)`,
		"topics pause nope":                                                  `topic "nope" is not known (not_found, http 404)`,
		"topics resume nope":                                                 `topic "nope" is not known (not_found, http 404)`,
		"partitions pause --topic orders --partition 9":                      `partition "orders-9" is not known (not_found, http 404)`,
		"topics limit nope --records-per-second 1":                           `topic "nope" is not known (not_found, http 404)`,
		"partitions limit --topic nope --partition 0 --records-per-second 1": `partition "nope-0" is not known (not_found, http 404)`,
		"dead-letters retry nope":                                            `there is no such dead-letter topic: nope.dead-letter (not_found, http 404)`,
		"partitions retry --topic nope --partition 0":                        `partition "nope-0" is not known (not_found, http 404)`,
		"partitions resume --topic nope --partition 0":                       `partition "nope-0" is not known (not_found, http 404)`,
		"partitions move --topic orders --partition 0 --worker ghost":        `worker "ghost" is not known (not_found, http 404)`,
		"workers drain ghost":                                                `worker "ghost" is not known (not_found, http 404)`,
		"workers enable ghost":                                               `worker "ghost" is not known (not_found, http 404)`,
		"restore " + writeFile(t, `{"v":7}`):                                 `v: 7: must be 1 (invalid, http 422)`,
		"restore " + writeFile(t, `topics`):                                  `is not a valid backup: `,
		"restore /nowhere/x":                                                 `FILE "/nowhere/x": cannot be read: no such file or directory`,
	} {
		code, stdout, stderr := command(t.Context(), append(words(line), "--api", base)...)
		require.Equal(t, exitFailure, code, "%s: %s", line, stderr)
		require.Empty(t, stdout, line)
		require.Contains(t, stderr, message, line)
	}
	require.Equal(t, map[string]int32{"orders": 4}, fleet.topics)
	require.Empty(t, fleet.settings)
}

func TestMutationUsageErrors(t *testing.T) {
	t.Parallel()
	for line, message := range map[string][]string{
		"topics add":                                               {"TOPIC: is required"},
		"topics add a --partitions 0":                              {`--partitions "0": must be an integer of at least 1`},
		"topics expand a":                                          {"--partitions: is required"},
		"topics limit a":                                           {"--records-per-second or --bytes-per-second: is required"},
		"topics limit a --bytes-per-second lots":                   {"--bytes-per-second \"lots\": expected a size such as 64KiB or 256MiB\n"},
		"topics limit --records-per-second -1":                     {`--records-per-second "-1": must be an integer of at least 0`},
		"topics limit a --bytes-per-second -5":                     {"--bytes-per-second \"-5\": must not be negative\n"},
		"partitions pause":                                         {"--topic: is required", "--partition: is required"},
		"partitions reset --yes --topic a --partition x":           {`--partition "x": must be an integer of at least 0`},
		"partitions reset --yes --topic a --partition 1 --to noon": {`--to "noon": must be earliest, latest, target, an offset, or a time such as 2006-01-02T15:04:05Z`},
		"partitions reset --yes --topic a --partition 1":           {"--to: is required"},
		"partitions reset --yes --topic a --partition 1 --to -3":   {`--to "-3": an offset must not be negative`},
		"partitions move --topic a --partition 1":                  {"--worker: is required"},
		"partitions limit --topic a --partition 1":                 {"--records-per-second or --bytes-per-second: is required"},
		"workers drain":                                            {"ID: is required"},
		"restore":                                                  {"FILE: is required"},
	} {
		code, stdout, stderr := command(t.Context(), append(words(line), "--api", "127.0.0.1:1")...)
		require.Equal(t, exitUsage, code, "%s: %s", line, stderr)
		require.Empty(t, stdout, line)
		for _, text := range message {
			require.Contains(t, stderr, text, line)
		}
	}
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
		code, _, stderr := command(t.Context(), append(words(line), "--api", worker)...)
		require.Equal(t, exitFailure, code, line)
		require.Contains(t, stderr, "causeway: this process is a worker; send the request to a controller: ", line)
	}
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
	code, _, stderr := command(t.Context(), "topics", "add", "audit", "--api", standby)
	require.Equal(t, exitFailure, code)
	require.Contains(t, stderr, "unauthorized, http 401")
	require.Contains(t, stderr, "pass the token file with --token-file or CAUSEWAY_TOKEN_FILE")
	require.Equal(t, "audit: added with 3 partitions", runOK(t, standby, "topics add audit --token-file "+file))
	require.Equal(t, int32(3), fleet.topics["audit"])
	require.Equal(t, "orders: removed; its checkpoints and the target topic are kept", runOK(t, standby, "topics remove --yes orders --token-file "+file))
}

func TestALeaderThatCannotBeReachedIsNamed(t *testing.T) {
	t.Parallel()
	gone := httptest.NewServer(http.NotFoundHandler())
	gone.Close()
	standby := serve(t, apiOf(t, "controller", leadership{leader: gone.URL}))
	code, _, stderr := command(t.Context(), "topics", "add", "audit", "--api", standby)
	require.Equal(t, exitFailure, code)
	require.Contains(t, stderr, "(no_leader, http 503)")
	require.Contains(t, stderr, "refused")
	code, _, stderr = command(t.Context(), "topics", "add", "audit", "--api", serve(t, apiOf(t, "controller", leadership{})))
	require.Equal(t, exitFailure, code)
	require.Contains(t, stderr, "(no_leader, http 503)")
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
	require.Equal(t, "audit: added with 3 partitions", runOK(t, secure.URL, "topics add audit --api-ca "+caFileOf(t, secure)))
	code, stdout, stderr := command(t.Context(), "workers", "list", "--api", secure.URL, "--api-ca", caFileOf(t, secure))
	require.Equal(t, exitOK, code, stderr)
	require.Contains(t, stdout, "mirror-1")
	code, _, stderr = command(t.Context(), "topics", "add", "views", "--partitions", "1", "--api", secure.URL)
	require.Equal(t, exitFailure, code)
	require.Contains(t, stderr, "certificate signed by unknown authority")
	for file, message := range map[string]string{
		writeFile(t, "none"): "cannot be read",
		"/nowhere/ca.pem":    "cannot be read: no such file or directory",
	} {
		code, _, stderr = command(t.Context(), "status", "--api", secure.URL, "--api-ca", file)
		require.Equal(t, exitUnanswered, code)
		require.Contains(t, stderr, `--api-ca "`+file+`": `+message)
	}
}

func TestInvalidTokenFileIsRejected(t *testing.T) {
	t.Parallel()
	for content, message := range map[string]string{
		" \n":           "is empty",
		"two words":     "must contain a single token",
		"line\nby line": "must contain a single token",
	} {
		file := writeFile(t, content)
		code, _, stderr := command(t.Context(), "topics", "pause", "orders", "--api", "127.0.0.1:1", "--token-file", file)
		require.Equal(t, exitFailure, code)
		require.Contains(t, stderr, `--token-file "`+file+`": `+message)
		require.NotContains(t, stderr, "words")
	}
	code, _, stderr := command(t.Context(), "topics", "pause", "orders", "--api", "127.0.0.1:1", "--token-file", "/nowhere/token")
	require.Equal(t, exitFailure, code)
	require.Contains(t, stderr, `--token-file "/nowhere/token": cannot be read: no such file or directory`)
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
	require.Equal(t, "audit: added with 3 partitions", runOK(t, base, "topics add audit"))
	_, help, _ := command(t.Context(), "topics", "add", "--help")
	require.NotContains(t, help, file)
}

// The response comes from a proxy or another program, not from Causeway's API.
func TestNonAPIResponseIsShown(t *testing.T) {
	t.Parallel()
	base := serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "upstream is down\nsee log", http.StatusBadGateway)
	}))
	code, _, stderr := command(t.Context(), "topics", "pause", "orders", "--api", base)
	require.Equal(t, exitFailure, code)
	require.Contains(t, stderr, base+"/api/v1/topics/orders/pause: upstream is down (unexpected, http 502)")
	require.NotContains(t, strings.TrimSuffix(stderr, "\n"), "\n")
}

func TestClientSettingsFromConfigFile(t *testing.T) {
	t.Parallel()
	token := writeFile(t, "s3cret")
	secure := httptest.NewTLSServer(apiOf(t, "controller", leadership{fleet: newFakeCluster()}, func(cfg *api.Config) { cfg.TokenFile = token }))
	t.Cleanup(secure.Close)
	cert, key := testkit.NewAuthority(t).Files(t, "mirror")
	_, port, _ := strings.Cut(strings.TrimPrefix(secure.URL, "https://"), ":")
	file := writeFile(t, "server: {listen: ':"+port+"', tls: {cert_file: "+cert+", key_file: "+key+", ca_file: "+caFileOf(t, secure)+"}, auth: {token_file: "+token+"}}")
	code, stdout, stderr := command(t.Context(), "topics", "add", "audit", "--config", file)
	require.Equal(t, exitOK, code, stderr)
	require.Equal(t, "audit: added with 3 partitions\n", stdout)
	code, _, stderr = command(t.Context(), "topics", "add", "audit", "--config", file, "--token-file", writeFile(t, "other"))
	require.Equal(t, exitFailure, code, "a flag overrides the file")
	require.Contains(t, stderr, "invalid token (unauthorized, http 401)")
}

func TestOffsetsAreShownSavedAndSet(t *testing.T) {
	t.Parallel()
	single := newFakeOperator()
	mirror := &fakeMirror{}
	for p, committed := range []route.Offset{120, 0, -1} {
		mirror.partitions = append(mirror.partitions, status.Partition{Topic: "orders", Partition: int32(p), Committed: committed, SourceEnd: 5000, Copying: true})
	}
	single.mirror = mirror
	base := serve(t, apiOf(t, "controller", &single))
	code, stdout, stderr := command(t.Context(), "offsets", "show", "--topic", "orders", "--api", base)
	require.Equal(t, exitOK, code, stderr)
	require.Regexp(t, `orders-0 .* 120 +5,000 .*\norders-1 .* 0 +5,000 .*\norders-2 .* unknown +5,000 `, stdout)
	code, stdout, stderr = command(t.Context(), "offsets", "show", "-o", "yaml", "--api", base)
	require.Equal(t, exitOK, code, stderr)
	require.Contains(t, stdout, "  committed: 120\n")

	file := filepath.Join(t.TempDir(), "offsets.json")
	exits(t, exitFailure, "offsets export --api", base)
	exits(t, exitFailure, "offsets export --file "+file+" --api", base)
	require.NoFileExists(t, file, "one offset is unknown")
	require.FileExists(t, file+".partial")
	mirror.partitions = mirror.partitions[:2]
	require.Equal(t, file+": 2 offsets written", runOK(t, base, "offsets export --file "+file))
	code, _, stderr = command(t.Context(), "offsets", "export", "--file", "/nowhere/off.json", "--api", base)
	require.Equal(t, exitFailure, code)
	require.Contains(t, stderr, `--file "/nowhere/off.json": cannot be written: no such file or directory`)
	code, stdout, stderr = command(t.Context(), "offsets", "export", "--api", base)
	require.Equal(t, exitOK, code, stderr)
	require.Contains(t, stdout, `"route": "default"`)
	require.Equal(t, file+": 2 partitions reset", runOK(t, base, "offsets import --yes "+file))
	require.Len(t, single.resets, 2)
	first := single.resets[route.Partition{Topic: "orders"}]
	require.Equal(t, "120", first.String())

	for content, message := range map[string]string{
		`{"v":1,"offsets":[{"topic":"orders","partition":9,"offset":1},{"topic":"nope","partition":0,"offset":1}]}`: `orders-9: partition "orders-9" is not known (not_found, http 404)`,
		`{"v":1,"offsets":[{"topic":"orders","partition":0,"offset":-1}]}`:                                          "orders-0: offset -1: ",
		`{"v":2}`: "v: 2: must be 1",
		`nothing`: "is not a valid offsets file: ",
	} {
		code, stdout, stderr = command(t.Context(), "offsets", "import", "--yes", writeFile(t, content), "--api", base)
		require.Equal(t, exitFailure, code, content)
		require.Empty(t, stdout)
		require.Contains(t, stderr, message)
	}
	for _, line := range []string{"offsets show --topic nope", "offsets export --topics ord.*,nope"} {
		code, _, stderr = command(t.Context(), append(words(line), "--api", base)...)
		require.Equal(t, exitFailure, code)
		require.Contains(t, stderr, `--topics "nope": matches no mirrored topic`)
	}
}

func TestCommandsThatLoseOrEndSomethingNeedConfirmation(t *testing.T) {
	t.Parallel()
	at := "--api=" + serve(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("unconfirmed request to %s", r.URL) }))
	for _, line := range []string{
		"topics remove orders", "routes remove a", "gateways remove g", "offsets import f", "partitions reset --topic orders --to target",
	} {
		code, _, stderr := command(t.Context(), append(words(line), at)...)
		require.Equal(t, exitFailure, code, line)
		require.Contains(t, stderr, "--yes", line)
	}
}

func TestChangesHaveAnOutputFormat(t *testing.T) {
	t.Parallel()
	base := serve(t, apiOf(t, "controller", leadership{fleet: newFakeCluster()}))
	require.JSONEq(t, `{"message":"orders: paused"}`, exits(t, exitOK, "topics pause orders -o json --api", base))
	require.Contains(t, exits(t, exitOK, "backup -o json --api", base), `"topics"`)
	exits(t, exitUsage, "backup -o yaml --api", base)
}
