package worker

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/program"
)

// files are the properties files of a uReplicator worker in a temporary directory.
type files struct {
	t   *testing.T
	dir string
}

func newFiles(t *testing.T) *files {
	t.Helper()
	f := &files{t: t, dir: t.TempDir()}
	f.write("helix.properties", "zkServer=zk1:2181,zk2:2181/helix/\ninstanceId=worker-7\nhelixClusterName=mirrors\n")
	f.write("consumer.properties", "bootstrap.servers=src1:9092,src2:9092\nzookeeper.connect=zk9:2181\ngroup.id=mirror-group\nauto.offset.reset=earliest\n")
	f.write("producer.properties", "bootstrap.servers=dst1:9092\nacks=all\n")
	return f
}

func (f *files) write(name, text string) string {
	f.t.Helper()
	path := filepath.Join(f.dir, name)
	require.NoError(f.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// args returns the arguments of a typical start script, followed by the given extra arguments.
func (f *files) args(more ...string) []string {
	args := []string{"-enable_filter", "true"}
	for _, name := range []string{"helix", "consumer", "producer"} {
		args = append(args, "-"+name+"_config", filepath.Join(f.dir, name+".properties"))
	}
	return append(args, more...)
}

func (f *files) read(more ...string) (settings, error) { return read(f.args(more...)) }

func TestInvalidOptionsAreRejected(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		change func(f *files)
		more   []string
		code   int
		want   []string
	}{
		"federation":      {more: []string{"-federated_enabled", "TRUE"}, code: 1, want: []string{"-cluster_config", "is required"}},
		"unknown option":  {more: []string{"-wroker_port", "1"}, code: 2, want: []string{"-wroker_port", "unknown option"}},
		"no value":        {more: []string{"-region"}, code: 2, want: []string{"-region"}},
		"config and more": {more: []string{"--config", "f.yaml"}, code: 2, want: []string{"-config"}},
		"absent file":     {more: []string{"-consumer_config", "absent.properties"}, code: 1, want: []string{"-consumer_config", "absent.properties"}},
		"all errors at once": {change: func(f *files) {
			f.write("helix.properties", "instanceId=x\n")
			f.write("consumer.properties", "auto.offset.reset=none\nisolation.level=dirty\n")
			f.write("producer.properties", "client.id=p\n")
		}, code: 1, want: []string{"zkServer", "commit.zookeeper.connect", "auto.offset.reset", "isolation.level", "consumer.properties: bootstrap", "producer.properties: bootstrap"}},
		"port": {more: []string{"-worker_port", "70000"}, code: 1, want: []string{"-worker_port", "70000"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFiles(t)
			if row.change != nil {
				row.change(f)
			}
			var out, errs bytes.Buffer
			require.Equal(t, row.code, Run(t.Context(), f.args(row.more...), &out, &errs), errs.String())
			require.Empty(t, out.String())
			for _, text := range row.want {
				require.Contains(t, errs.String(), text)
			}
		})
	}
}

func TestUsage(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{nil, {"-help"}, {"--help"}, {"-worker_port", "1", "-help"}} {
		var out, errs bytes.Buffer
		require.Equal(t, 0, Run(t.Context(), args, &out, &errs))
		require.Empty(t, errs.String())
		require.Contains(t, out.String(), "-worker_port")
		require.Contains(t, out.String(), "usage: causeway-worker --config causeway.yaml\n")
	}
}

func TestVersion(t *testing.T) {
	t.Parallel()
	for _, word := range []string{"-version", "--version"} {
		var out, errs bytes.Buffer
		require.Equal(t, program.OK, Run(t.Context(), []string{word}, &out, &errs))
		require.Regexp(t, `^causeway-worker \d+\.\d+\.\d+\S* \S+ go1\.\S+\n$`, out.String())
		require.Empty(t, errs.String())
	}
}

func TestFileArgumentWithoutConfigFlagIsReported(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"causeway.yaml":                  `causeway-worker: unexpected argument "causeway.yaml"; use --config to pass a configuration file: try -help`,
		"--config causeway.yaml extra":   "causeway-worker: -config cannot be combined with other options or arguments: try -help",
		"extra --config causeway.yaml":   "causeway-worker: -config cannot be combined with other options or arguments: try -help",
		"causeway.yaml and more of them": `unexpected argument "causeway.yaml"`,
	} {
		var out, errs bytes.Buffer
		require.Equal(t, program.Usage, Run(t.Context(), strings.Fields(line), &out, &errs), line)
		require.Contains(t, errs.String(), want)
	}
	s, err := newFiles(t).read("stray")
	require.NoError(t, err, "uReplicator ignores stray arguments")
	require.Contains(t, s.warnings, `"stray" is not an option and is ignored`)
}

const configText = `route:
  source: {name: sjc1, bootstrap: [a:9092]}
  target: {name: dca1, bootstrap: [b:9092]}
worker: {id: w9}
coordination: {zookeeper: "zk1:2181", cluster: mirrors, session_timeout: 6s}
`

func TestConfigurationFile(t *testing.T) {
	t.Parallel()
	f := newFiles(t)
	path := f.write("causeway.yaml", configText)
	for _, args := range [][]string{{"--config", path}, {"-config=" + path}} {
		s, err := read(args)
		require.NoError(t, err)
		require.Equal(t, "w9", s.id)
		require.Equal(t, "causeway-sjc1-dca1", s.Group())
		require.Equal(t, ":8080", s.Server.Listen)
		require.Equal(t, "read_committed", s.Route.Isolation)
	}
	wrong := f.write("wrong.yaml", strings.Replace(configText, "cluster: mirrors, session_timeout: 6s", "cluster: a/b, session_timeout: 1ms", 1))
	var out, errs bytes.Buffer
	require.Equal(t, 1, Run(t.Context(), []string{"--config", wrong}, &out, &errs))
	require.Equal(t, 2, strings.Count(errs.String(), "\n"), errs.String())
	require.Contains(t, errs.String(), fmt.Sprintf("%s: coordination.cluster %q", wrong, "a/b"))
}

// Regression test: an unknown key or a malformed duration hid all other errors in the file.
func TestParseErrorsDoNotHideValidationErrors(t *testing.T) {
	t.Parallel()
	path := newFiles(t).write("causeway.yaml", strings.Replace(configText, "worker: {id: w9}", "worker: {stream: 2, fetchers: 0, commit_interval: soon}", 1))
	_, err := read([]string{"--config", path})
	for _, want := range []string{"worker.stream: unknown key", "worker.commit_interval: expected a duration", `worker.fetchers "0"`} {
		require.ErrorContains(t, err, want)
	}
	_, err = read([]string{"--config", newFiles(t).write("causeway.yaml", "rout: {}\nlog: {level: loud}\n")})
	require.ErrorContains(t, err, "rout: unknown key")
	require.ErrorContains(t, err, "log.level")
	require.NotContains(t, err.Error(), "bootstrap", "the missing key may be under the misspelled key")
}
