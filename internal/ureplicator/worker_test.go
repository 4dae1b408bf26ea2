package ureplicator

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/app"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/ureplicator/options"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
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

func (f *files) read(more ...string) (options.Result, error) {
	return workerCommand().read(f.args(more...))
}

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
			require.Equal(t, row.code, RunWorker(t.Context(), f.args(row.more...), &out, &errs), errs.String())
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
		require.Equal(t, 0, RunWorker(t.Context(), args, &out, &errs))
		require.Empty(t, errs.String())
		require.Contains(t, out.String(), "-worker_port")
		require.Contains(t, out.String(), "usage: causeway-worker --config causeway.yaml ")
	}
}

func TestVersion(t *testing.T) {
	t.Parallel()
	for _, word := range []string{"-version", "--version"} {
		var out, errs bytes.Buffer
		require.Equal(t, program.OK, RunWorker(t.Context(), []string{word}, &out, &errs))
		require.Regexp(t, `^causeway-worker \d+\.\d+\.\d+\S* \S+ go1\.\S+\n$`, out.String())
		require.Empty(t, errs.String())
	}
}

func TestFileArgumentWithoutConfigFlagIsReported(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"causeway.yaml":                  `"causeway.yaml"`,
		"--config causeway.yaml extra":   "causeway-worker: -config ",
		"extra --config causeway.yaml":   "causeway-worker: -config ",
		"causeway.yaml and more of them": `"causeway.yaml"`,
	} {
		var out, errs bytes.Buffer
		require.Equal(t, program.Usage, RunWorker(t.Context(), strings.Fields(line), &out, &errs), line)
		require.Contains(t, errs.String(), want)
	}
	s, err := newFiles(t).read("stray")
	require.NoError(t, err, "uReplicator ignores stray arguments")
	require.Contains(t, strings.Join(s.Warnings, "\n"), `"stray"`)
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
		s, err := workerCommand().read(args)
		require.NoError(t, err)
		require.Equal(t, "w9", s.File.WorkerID(""))
		require.Equal(t, "causeway-sjc1-dca1", s.File.SectionRoute().Group())
		require.Equal(t, ":8080", s.File.Server.Listen)
		require.Equal(t, "read_committed", s.File.Route.Isolation)
	}
	wrong := f.write("wrong.yaml", strings.Replace(configText, "cluster: mirrors, session_timeout: 6s", "cluster: a/b, session_timeout: 1ms", 1))
	var out, errs bytes.Buffer
	require.Equal(t, 1, RunWorker(t.Context(), []string{"--config", wrong}, &out, &errs))
	require.Equal(t, 2, strings.Count(errs.String(), "\n"), errs.String())
	require.Contains(t, errs.String(), fmt.Sprintf("%s: coordination.cluster %q", wrong, "a/b"))
}

func TestListenAndIDOverrideTheFileAlsoAfterAReload(t *testing.T) {
	t.Parallel()
	args := []string{"--id", "p2", "--config", newFiles(t).write("causeway.yaml", configText), "--listen=127.0.0.1:8082"}
	for c, idOf := range map[*command]func(*config.File, string) string{
		workerCommand():                         (*config.File).WorkerID,
		controllerCommand(options.Controller()): (*config.File).ControllerID,
	} {
		started, err := c.read(args)
		require.NoError(t, err)
		reloaded, err := c.program.Reload()
		require.NoError(t, err)
		for _, file := range []*config.File{started.File, reloaded} {
			require.Equal(t, "p2", idOf(file, ""))
			require.Equal(t, "127.0.0.1:8082", file.Server.Listen)
		}
	}
}

// Regression test: an unknown key or a malformed duration hid all other errors in the file.
func TestParseErrorsDoNotHideValidationErrors(t *testing.T) {
	t.Parallel()
	path := newFiles(t).write("causeway.yaml", strings.Replace(configText, "worker: {id: w9}", "worker: {stream: 2, fetchers: 0, commit_interval: soon}", 1))
	_, err := workerCommand().read([]string{"--config", path})
	for _, want := range []string{"worker.stream:", "worker.commit_interval:", `worker.fetchers "0"`} {
		require.ErrorContains(t, err, want)
	}
	_, err = workerCommand().read([]string{"--config", newFiles(t).write("causeway.yaml", "rout: {}\nlog: {level: loud}\n")})
	require.ErrorContains(t, err, "rout:")
	require.ErrorContains(t, err, "log.level")
	require.NotContains(t, err.Error(), "bootstrap", "the missing key may be under the misspelled key")
}

// unreachableFile returns the configuration of a worker that can reach neither Kafka nor ZooKeeper.
func unreachableFile() *config.File {
	f := config.Default()
	f.Route.Source.Bootstrap, f.Route.Target.Bootstrap = []string{"127.0.0.1:1"}, []string{"127.0.0.1:2"}
	f.Route.Topics.Rename = "{topic}"
	f.Coordination.ZooKeeper, f.Server.Listen = "127.0.0.1:3", "127.0.0.1:0"
	return &f
}

// startWorker runs a worker on ZooKeeper until stop is called or the test ends.
func startWorker(t *testing.T, f *config.File) (p *app.Process, stop func() error) {
	t.Helper()
	started, ended := make(chan *app.Process, 1), make(chan error, 1)
	prog := workerCommand().program
	prog.ID = "w1"
	prog.Log = hclog.NewNullLogger()
	prog.OpenBackend = new(backend).open
	prog.Started = func(_ context.Context, p *app.Process) { started <- p }
	ctx, cancel := context.WithCancel(t.Context())
	go func() { ended <- app.Run(ctx, f, prog) }() // stop waits for this goroutine
	select {
	case p = <-started:
	case err := <-ended:
		require.NoError(t, err)
	}
	stop = sync.OnceValue(func() error { cancel(); return <-ended })
	t.Cleanup(func() { _ = stop() })
	return p, stop
}

func TestWorkerCanRunWithoutAnHTTPServer(t *testing.T) {
	t.Parallel()
	f := unreachableFile()
	f.Compat.NoServer = true
	p, stop := startWorker(t, f)
	require.Empty(t, p.Address())
	require.NoError(t, stop())
}

func TestWorkerStartsAndStopsWithoutKafkaOrZooKeeper(t *testing.T) {
	t.Parallel()
	s := unreachableFile()
	p, stop := startWorker(t, s)
	r, _ := p.Routes().Route(route.ID{Name: "default"})
	client := harness.NewAPI(t, p.Address())
	ready := client.Get("/readyz")
	require.Equal(t, http.StatusServiceUnavailable, ready.Status)
	require.Contains(t, ready.Body, "zookeeper 127.0.0.1:3")
	report := client.Get(api.ReportPath)
	require.NoError(t, report.Err())
	require.Equal(t, "none", report.Header.Get(api.SessionHeader))
	require.NoError(t, client.Send(http.MethodPut, "/ratelimiter?messagerate=5", "").Err())
	metrics := client.Get("/metrics")
	require.NoError(t, metrics.Err())
	for line := range strings.Lines(metrics.Body) {
		if strings.HasPrefix(line, "causeway_") && strings.Contains(line, "helix") {
			require.Contains(t, line, `route="default"`)
		}
	}
	require.NoError(t, stop())
	require.Equal(t, status.StateDraining, r.Worker.Status().Route.State)
}

func TestWorkerServesTLSAndPublishesAnHTTPSAddress(t *testing.T) {
	t.Parallel()
	ca := testkit.NewAuthority(t)
	s := unreachableFile()
	cert, key := ca.Files(t, "w1")
	s.Server.TLS = config.ServerTLS{CertFile: cert, KeyFile: key}
	s.Server.Auth.TokenFile = filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(s.Server.Auth.TokenFile, []byte("s3cret"), 0o600))
	require.NoError(t, s.Server.Validate())
	p, stop := startWorker(t, s)
	require.True(t, strings.HasPrefix(p.Address(), "https://127.0.0.1:"), p.Address())
	peers := api.NewPeerTransport(ca.File, "")
	defer peers.CloseIdleConnections()
	client := harness.NewAPI(t, p.Address())
	client.Client.Transport = peers
	code := func(method, path, token string) int {
		client.Header.Set("Authorization", "Bearer "+token)
		return client.Send(method, path, "").Status
	}
	require.Equal(t, http.StatusOK, code(http.MethodGet, "/api/v1/partitions", ""))
	require.Equal(t, http.StatusUnauthorized, code(http.MethodPut, "/ratelimiter?messagerate=5", "x"))
	require.Equal(t, http.StatusOK, code(http.MethodPut, "/ratelimiter?messagerate=5", "s3cret"))
	published, err := url.Parse(p.Address())
	require.NoError(t, err)
	require.NoError(t, new(api.PeerVerifier).Verify(t.Context(), peers, published, "s3cret", true), "controllers can verify the worker")
	require.NoError(t, stop())
}
