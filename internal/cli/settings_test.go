package cli

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

const fullFile = `
route:
  id: 7
  source: {name: sjc1, bootstrap: [kafka-a:9092], sasl: {mechanism: SCRAM-SHA-512, username: me, password: "hunter2"}, tls: {enabled: true}}
  target: {name: dca1, bootstrap: [kafka-b:9092]}
  topics: {include: ["orders", "payments\\..*"], exclude: [secret], rename: "{source}.{topic}", create: false, discover_interval: 10s, partition_mismatch: modulo, rules: [{match: orders, rename: bestellungen}]}
  start: 24h
  isolation: read_uncommitted
  delivery: exactly-once
  on: {diverged: halt}
  loops: refuse
worker:
  id: w9
  streams: 2
  fetchers: 3
  memory: 512MiB
  spill: {max_bytes: 0}
  in_flight: 8MiB
  commit_interval: 1s
  shutdown_timeout: 20s
offsets: {store: file, dir: /var/lib/causeway}
server: {listen: ":8080", idle_timeout: 1m}
log: {level: debug, format: json}
`

func load(t *testing.T, args ...string) (config.File, error) {
	t.Helper()
	var f settingFlags
	cmd := &cobra.Command{}
	f.registerAll(cmd)
	require.NoError(t, cmd.ParseFlags(args))
	return f.load()
}

func TestFileSetsEverything(t *testing.T) {
	t.Parallel()
	s, err := load(t, "--config", writeFile(t, fullFile))
	require.NoError(t, err)
	require.Equal(t, "@sjc1@dca1@7", s.SectionRoute().RouteName().String())
	require.Equal(t, []string{"orders", `payments\..*`}, s.Route.Topics.Include)
	require.Equal(t, "{source}.{topic}", s.Route.Topics.Rename)
	require.Equal(t, "modulo", s.Route.Topics.PartitionMismatch)
	require.False(t, s.Route.Topics.Create)
	require.Equal(t, 10*time.Second, s.Route.Topics.DiscoverInterval.Duration())
	require.Equal(t, yamlconf.Bytes(512<<20), s.Worker.Memory)
	inFlight, err := s.Worker.InFlightBytes()
	require.NoError(t, err)
	require.Equal(t, int64(8<<20), inFlight)
	require.Equal(t, "w9", s.WorkerID(""))
	require.Len(t, s.Route.On, 8, "policies that the file does not set keep their defaults")
}

func TestFlagsWinOverFile(t *testing.T) {
	t.Parallel()
	s, err := load(t, "--config", writeFile(t, fullFile), "--topics", "a,b{1,2}", "--topics", "c", "--memory", "1GiB", "--start", "latest",
		"--create-topics=true", "--source", "x:1, y:2", "--commit-interval", "2s", "--listen", "127.0.0.1:0")
	require.NoError(t, err)
	require.Equal(t, []string{"a", "b{1,2}", "c"}, s.Route.Topics.Include)
	require.Equal(t, yamlconf.Bytes(1<<30), s.Worker.Memory)
	require.Equal(t, "latest", s.Route.Start)
	require.True(t, s.Route.Topics.Create)
	require.Equal(t, []string{"x:1", "y:2"}, s.Route.Source.Bootstrap)
	require.Equal(t, "me", s.Route.Source.SASL.Username, "brokers from the flag, the rest from the file")
	require.Equal(t, 2*time.Second, s.Worker.CommitInterval.Duration())
	require.Equal(t, "read_uncommitted", s.Route.Isolation, "a flag's default does not override the file")
}

func TestDefaultsAreTheDocumentedOnes(t *testing.T) {
	t.Parallel()
	s, err := load(t, "--source", "a:1", "--target", "b:1", "--topics", "t")
	require.NoError(t, err)
	require.Equal(t, "127.0.0.1:8080", s.Server.Listen)
	require.True(t, s.Coordination.OnKafka())
	require.Equal(t, "exactly-once", s.Route.Delivery)
	require.Equal(t, "read_committed", s.Route.Isolation)
	require.Equal(t, "earliest", s.Route.Start)
	require.Equal(t, 5*time.Second, s.Worker.CommitInterval.Duration())
	require.Equal(t, 30*time.Second, s.Worker.ShutdownTimeout.Duration())
	require.Equal(t, yamlconf.Bytes(256<<20), s.Worker.Memory)
	require.True(t, s.Route.Topics.Create)
}

func TestConfigShowMasksSecrets(t *testing.T) {
	t.Parallel()
	for _, form := range []string{"table", "yaml", "json"} {
		code, stdout, stderr := command(t.Context(), "config", "show", "--config", writeFile(t, fullFile), "-o", form)
		require.Equal(t, 0, code, stderr)
		require.Contains(t, stdout, "SCRAM-SHA-512")
		require.NotContains(t, stdout, "hunter2")
	}
}

// Regression test: a configuration file for cluster mode must be shown with the defaults of cluster mode. The setting
// "offsets.store: zookeeper" must be accepted.
func TestClusterConfigIsShownWithClusterDefaults(t *testing.T) {
	t.Parallel()
	const route = "route: {source: {bootstrap: [a:1]}, target: {bootstrap: [b:1]}}\ncoordination: {zookeeper: zk1}\n"
	for _, offsets := range []string{"", "offsets: {store: zookeeper}\n"} {
		file := writeFile(t, route+offsets)
		code, stdout, stderr := command(t.Context(), "config", "show", "--config", file)
		require.Equal(t, 0, code, stderr)
		require.Contains(t, stdout, "store: zookeeper")
		require.NotContains(t, stdout, "127.0.0.1:8080")
		exits(t, exitFailure, "config validate --config", file) // all interfaces, and no token
		exits(t, exitOK, "config validate --listen 127.0.0.1:8080 --config", file)
	}
}

func TestConfigShowRoundTrips(t *testing.T) {
	t.Parallel()
	_, shown, _ := command(t.Context(), "config", "show", "--source", "a:1", "--target", "b:1", "--topics", "t")
	again, err := load(t, "--config", writeFile(t, shown))
	require.NoError(t, err, shown)
	want, err := load(t, "--source", "a:1", "--target", "b:1", "--topics", "t")
	require.NoError(t, err)
	require.Equal(t, want.Worker, again.Worker)
	require.Equal(t, want.Route.Topics.Include, again.Route.Topics.Include)
}

func TestEmptyRenameKeepsTopicNames(t *testing.T) {
	t.Parallel()
	code, stdout, stderr := command(t.Context(), "config", "show", "--source", "a:1", "--target", "b:1", "--topics", "t", "--rename", "")
	require.Equal(t, 0, code, stderr)
	require.Contains(t, stdout, "rename: '{topic}'")
}

func TestFileOverridesTheDefaultsOfItsBackend(t *testing.T) {
	t.Parallel()
	for file, want := range map[string]time.Duration{
		"coordination: {backend: kafka}": 10 * time.Second, "coordination: {session_timeout: 30s, backend: kafka}": 30 * time.Second,
	} {
		f := config.Default()
		require.NoError(t, f.Load(writeFile(t, file)))
		require.Equal(t, want, f.Coordination.SessionTimeout.Duration())
	}
}

func TestInvalidSettings(t *testing.T) {
	t.Parallel()
	busy, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer busy.Close()
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "state"), nil, 0o600))

	tr := newTranscript(t)
	tr.Define("ROUTE", "--source 127.0.0.1:1 --target 127.0.0.1:2 --topics orders")
	tr.Define("BUSY_ADDRESS", busy.Addr().String())
	tr.Define("DIR", dir)
	tr.replay()
}

func TestFileCommandsSelectARoute(t *testing.T) {
	t.Parallel()
	file := "--config=" + writeFile(t, fmt.Sprintf(`
clusters: {a: {bootstrap: [%q]}, b: {bootstrap: [%q]}, c: {bootstrap: [%q]}}
routes:
  - {name: a-b, source: a, target: b, topics: {include: [orders]}}
  - {name: a-c, source: a, target: c, topics: {include: [payments]}}
offsets: {dir: %q}`, embedded(t, "orders", "payments").ListenAddrs()[0], embedded(t).ListenAddrs()[0], embedded(t).ListenAddrs()[0], t.TempDir()))
	exits(t, exitOK, "config validate --config", writeFile(t, exits(t, exitOK, "config show", file)))
	one := exits(t, exitOK, "config show --route a-c", file)
	require.Contains(t, one, "payments")
	require.NotContains(t, one, "orders")
	newTranscript(t, file).run(
		"config show --route typo", "sync plan --offline --route typo", "sync plan --offline", "sync plan --offline --route a-b",
	)
}
