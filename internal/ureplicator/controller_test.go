package ureplicator

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/lag"
	"github.com/causeway-mirror/causeway/internal/app/controlplane"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/ureplicator/options"
)

// minimalArgs returns the required command-line options, followed by the given extra arguments.
func minimalArgs(more ...string) []string {
	return append([]string{"-helixClusterName", "mirrors", "-zookeeper", "zk:2181/helix/", "-port", "9000"}, more...)
}

func TestRunEndsWithItsExitCode(t *testing.T) {
	dir := t.TempDir()
	file := func(name, text string) string {
		path := filepath.Join(dir, name)
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		return path
	}
	for _, row := range []struct {
		name string
		args []string
		code int
		says []string
	}{
		{"nothing", nil, program.OK, []string{"-helixClusterName", "-c3Port"}},
		{"help", []string{"-help"}, program.OK, []string{"usage: causeway-controller --config causeway.yaml "}},
		{"version", []string{"--version"}, program.OK, []string{"causeway-controller " + program.Version() + " "}},
		{"a file without config", []string{"causeway.yaml"}, program.Usage, []string{`"causeway.yaml"`, "--config", "-help"}},
		{"a configuration file and more", []string{"--config", "causeway.yaml", "extra"}, program.Usage, []string{"-config causeway.yaml"}},
		{"a configuration file and options", minimalArgs("--config", "causeway.yaml"), program.Usage, []string{"-config causeway.yaml"}},
		{"help with two dashes", minimalArgs("--help"), program.OK, []string{"usage: causeway-controller"}},
		{"unknown option", minimalArgs("-nosuch", "1"), program.Usage, []string{"-nosuch:"}},
		{"option without value", minimalArgs("-env"), program.Usage, []string{"-env:"}},
		{"federated", minimalArgs("-enableFederated", "true"), program.Failure, []string{"-deploymentName", "-config", "-srcClusters"}},
		{
			"all errors at once",
			[]string{"-port", "many", "-enableAutoWhitelist", "true", "-patternToExcludeTopics", "(", "-backUpToGit", "true", "-autoRebalanceDelayInSeconds", "-5"},
			program.Failure,
			[]string{"-helixClusterName:", "-zookeeper:", `-port "many"`, "-patternToExcludeTopics", "-srcKafkaZkPath"},
		},
		{
			"exclude pattern that can never match",
			minimalArgs("-enableAutoWhitelist", "true", "-patternToExcludeTopics", "a,b"),
			program.Failure,
			[]string{`-patternToExcludeTopics "a,b"`, `"a|b"`},
		},
		{"negative delay", minimalArgs("-autoRebalanceDelayInSeconds", "-5"), program.Failure, []string{"rebalance.delay: -5s"}},
		{"missing file", minimalArgs("-config", filepath.Join(dir, "no.properties")), program.Failure, []string{"-config"}},
		{"configuration file with an unknown key", []string{"--config", file("bad.yaml", "controler: {}\n")}, program.Failure, []string{"controller"}},
		{
			"configuration file with malformed and invalid values",
			[]string{"--config", file("both.yaml", "route: {source: {bootstrap: [a:1]}, target: {bootstrap: [b:1]}, strt: latest}\n"+
				"coordination: {session_timeout: 1ms}\ncontroller: {lag_interval: often, rebalance: {threshold: 0.5}}\n")},
			program.Failure,
			[]string{"route.strt:", "controller.lag_interval:", "controller.rebalance.threshold", "coordination.session_timeout"},
		},
		{
			"configuration file without a token",
			[]string{"--config", file("open.yaml", "route: {source: {bootstrap: [127.0.0.1:1]}, target: {bootstrap: [127.0.0.1:2]}}\n"+
				"coordination: {backend: kafka}\n"), "--listen", ":0"},
			program.Failure,
			[]string{"server.listen", "server.auth.token_file", "server.auth.disabled"},
		},
		{"configuration file without coordination", []string{"--config", file("none.yaml", "route: {source: {bootstrap: [a:1]}, target: {bootstrap: [b:1]}}\n")}, program.Failure, []string{"coordination.zookeeper"}},
	} {
		t.Run(row.name, func(t *testing.T) {
			var out, errOut bytes.Buffer
			require.Equal(t, row.code, RunController(t.Context(), row.args, &out, &errOut), errOut.String())
			for _, text := range row.says {
				require.Contains(t, out.String()+errOut.String(), text)
			}
			require.NotContains(t, errOut.String(), "internal error")
		})
	}
}

func TestConfigurationFileIsParsed(t *testing.T) {
	path := filepath.Join(t.TempDir(), "causeway.yaml")
	text := `
route:
  source: {name: sjc1, bootstrap: [a:9092]}
  target: {name: dca1, bootstrap: [b:9092]}
  topics: {include: ["orders.*"], exclude: ["orders.tmp"]}
coordination: {zookeeper: "zk:2181/x", cluster: mirrors, session_timeout: 6s}
controller: {id: c1, rebalance: {delay: 3s}, standby_workers: 1, stuck: {after: 5m}}
server: {listen: "127.0.0.1:0"}
`
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	for _, args := range [][]string{{"--config", path}, {"-config", path}, {"--config=" + path}} {
		s, err := controllerCommand(options.Controller()).read(args)
		require.NoError(t, err)
		f, cfg := s.File, controlplane.ControllerConfig(s.File.SectionRoute(), nil)
		require.Equal(t, "c1", f.ControllerID(""))
		require.Equal(t, 6*time.Second, f.Coordination.SessionTimeout.Duration())
		require.Equal(t, 3*time.Second, cfg.Rebalance.Delay)
		require.Equal(t, 1, cfg.Rebalance.Spares)
		require.Equal(t, lag.StuckConfig{After: 5 * time.Minute, MaxMoves: 3}, cfg.Stuck)
		require.Empty(t, cfg.Discovery.SkipReason("orders.eu"))
		require.NotEmpty(t, cfg.Discovery.SkipReason("orders.tmp"))
		require.Equal(t, "causeway-sjc1-dca1", f.SectionRoute().Group())
		require.Equal(t, "zk:2181/x", f.SectionRoute().OffsetsZooKeeper())
	}
}

func TestListenErrorIsReportedInOneLine(t *testing.T) {
	c := controllerCommand(options.Controller())
	s, err := c.read(minimalArgs())
	require.NoError(t, err)
	s.File.Server.Listen = "256.0.0.1:1"
	var out bytes.Buffer
	require.Equal(t, program.Failure, program.Program{}.Report(c.serve(t.Context(), s, &out), &out))
	require.Contains(t, out.String(), `server.listen "256.0.0.1:1": listen tcp`)
}
