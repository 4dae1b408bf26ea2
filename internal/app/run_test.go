package app

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kv/bolt"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// unreachable returns the configuration of a process that has a state directory, and cannot reach Kafka.
func unreachable(t *testing.T) *config.File {
	t.Helper()
	f := config.DefaultForRun()
	f.Route.Source.Bootstrap, f.Route.Target.Bootstrap = []string{"127.0.0.1:1"}, []string{"127.0.0.1:2"}
	f.Route.Topics.Include = []string{"orders"}
	f.Server.Listen, f.Offsets.Dir = "127.0.0.1:0", t.TempDir()
	f.SelectBackend()
	return &f
}

func bothRoles() Program {
	return Program{
		Worker: true, Controller: true, ID: "p1", Log: hclog.NewNullLogger(), OpenBackend: OpenState, Started: func(context.Context, *Process) {},
	}
}

// open builds a process that does not run.
func open(t *testing.T, f *config.File, prog Program) *Process {
	t.Helper()
	p := newProcess(f, prog)
	t.Cleanup(func() { require.NoError(t, p.abandon()) })
	require.NoError(t, p.open(t.Context()))
	return p
}

// running is a process that runs in the background.
type running struct {
	*Process

	stop  func()
	ended func() error // waits for Run
}

// launch runs a process until stop is called or the test ends. It returns the error of a process that does not start.
func launch(t *testing.T, f *config.File, prog Program) (running, error) {
	t.Helper()
	started, result := make(chan *Process), make(chan error, 1)
	prog.Started = func(_ context.Context, p *Process) { started <- p }
	ctx, stop := context.WithCancel(t.Context())
	t.Cleanup(stop)
	go func() { result <- Run(ctx, f, prog) }() // the cleanup waits for this goroutine
	select {
	case p := <-started:
		ended := sync.OnceValue(func() error { return <-result })
		t.Cleanup(func() { _ = ended() })
		return running{p, stop, ended}, nil
	case err := <-result:
		return running{}, err
	}
}

func TestDamagedFileStopsTheStartAndReleasesTheStateDirectory(t *testing.T) {
	t.Parallel()
	f := unreachable(t)
	path := filepath.Join(f.Offsets.Dir, bolt.FileName)
	require.NoError(t, os.WriteFile(path, []byte("{"), 0o600))
	require.ErrorContains(t, Run(t.Context(), f, bothRoles()), path)
	require.NoError(t, os.Remove(path))
	open(t, f, bothRoles())
}

func TestSetupErrorsAreReportedTogether(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	f := unreachable(t)
	f.Server.Listen, f.Route.Topics.MappingFile = l.Addr().String(), "/dev/null/y"
	err = Run(t.Context(), f, bothRoles())
	require.ErrorContains(t, err, "server.listen")
	require.ErrorContains(t, err, "route.topics.")
	f.Offsets.Dir = "/dev/null/x"
	err = Run(t.Context(), f, bothRoles())
	require.ErrorContains(t, err, "server.listen")
	require.ErrorContains(t, err, "offsets.dir")
}

func TestRouteIsNotCaughtUpBeforeTheFirstDiscovery(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := unreachable(t)
		f.Compat.NoServer = true // a listener would stop the clock
		p, err := launch(t, f, bothRoles())
		require.NoError(t, err)
		r, _ := p.routes.Route(route.ID{Name: route.DefaultName})
		<-r.Controller.Elected()
		_, ok, err := r.Mirror().WaitCaughtUp(t.Context(), "", 0)
		require.False(t, ok, "unknown topics are not the same as no lag")
		require.Error(t, err)
		verdict := r.Mirror().Status().Route
		require.False(t, verdict.Healthy || verdict.CaughtUp)
		testkit.AwaitTrue(t, func() bool {
			outage, _ := status.Find(r.Mirror().Status().Route.Conditions, status.SourceUnreachable)
			return strings.Contains(outage.Message, "127.0.0.1:1")
		})
		p.stop()
		require.NoError(t, p.ended())
	})
}

func TestFailedAPIServerStopsTheProcessWithAnInternalError(t *testing.T) {
	t.Parallel()
	f := unreachable(t)
	p := newProcess(f, bothRoles())
	require.NoError(t, p.open(t.Context()))
	require.NoError(t, p.listener.Close())
	require.ErrorIs(t, p.run(t.Context()), program.ErrInternal)
	open(t, f, bothRoles()) // the state directory was released
}

func TestAPIShowsTheWorkerWhileItDrains(t *testing.T) {
	t.Parallel()
	joined := make(chan struct{})
	leaving := make(chan struct{})
	leave := make(chan struct{})
	script := &scripted{member: func(ctx context.Context, _ string) error {
		close(joined)
		<-ctx.Done()
		close(leaving)
		<-leave
		return nil
	}}
	prog := bothRoles()
	prog.OpenBackend = script.opener(unreachable(t))
	p, err := launch(t, unreachable(t), prog)
	require.NoError(t, err)
	defer close(leave)
	<-joined
	p.stop()
	<-leaving
	request, err := http.NewRequest(http.MethodGet, p.ListenURL()+api.ReportPath, http.NoBody)
	require.NoError(t, err)
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	require.NoError(t, err)
	defer response.Body.Close()
	var report status.Report
	require.NoError(t, json.NewDecoder(response.Body).Decode(&report))
	require.True(t, status.Has(report.Conditions, status.Draining), report.Conditions)
}

// Regression test: the whole shutdown must finish within one shutdown timeout. Releasing the partitions and stopping
// the data path used to get a full timeout each.
func TestPartitionsAndMirrorEndWithinOneShutdownTimeout(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const limit = time.Minute
		began, stopped := time.Now(), make(chan time.Time)
		membership := start(t.Context(), func(ctx context.Context) error {
			<-ctx.Done()
			<-time.After(limit - time.Second)
			return nil
		}, func() {})
		dataPath := start(t.Context(), func(ctx context.Context) error {
			<-ctx.Done()
			stopped <- time.Now() // blocks until the end of the test
			return nil
		}, func() {})
		err := stopWorker(membership, dataPath, limit)
		require.ErrorIs(t, err, program.ErrInternal)
		require.Equal(t, limit, time.Since(began))
		require.Equal(t, limit-time.Second, (<-stopped).Sub(began), "the data path stops after the worker has left")
	})
}

func TestIgnoredPropertiesAreLoggedOnce(t *testing.T) {
	t.Parallel()
	f, prog := unreachable(t), bothRoles()
	f.Route.Source.Ignored = []string{"acks", "group.id"}
	var text bytes.Buffer
	prog.Log = f.Log.Logger("causeway", &text)
	p := newProcess(f, prog)
	require.NoError(t, errors.Join(p.open(t.Context()), p.abandon()))
	require.Equal(t, 1, strings.Count(text.String(), `cluster=source keys="acks,group.id"`))
}

func TestMappingFileMayBeMissingOnlyWithoutAWorker(t *testing.T) {
	t.Parallel()
	build := func(change func(*config.File)) *Route {
		f, prog := unreachable(t), bothRoles()
		prog.Worker = false
		change(f)
		r, _ := open(t, f, prog).routes.Route(route.ID{Name: route.DefaultName})
		return r
	}
	r := build(func(f *config.File) {
		f.Route.Topics.Rename = "{source}.{topic}"
		f.Route.Topics.Rules = []handler.Rule{{Match: "clicks", Rename: "views"}}
	})
	require.Equal(t, "source.orders", r.handler.TargetName("orders"))
	require.Equal(t, "views", r.handler.TargetName("clicks"))
	require.Nil(t, build(func(f *config.File) { f.Route.Topics.MappingFile = "only-workers-have-it.properties" }).handler)

	f := unreachable(t)
	f.Route.Topics.MappingFile = "only-workers-have-it.properties"
	require.ErrorIs(t, Run(t.Context(), f, bothRoles()), fs.ErrNotExist)
}

// Regression test: with 50 routes, the leader's connections locked its own host out of every worker's API.
func TestRoutesShareALimitedNumberOfConnectionsToAWorker(t *testing.T) {
	t.Parallel()
	var connections atomic.Int32
	worker := httptest.NewUnstartedServer(http.NotFoundHandler())
	worker.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			connections.Add(1)
		}
	}
	worker.Start()
	defer worker.Close()
	f := unreachable(t)
	p := newProcess(f, bothRoles())
	defer p.closeConnections()
	var requests errgroup.Group
	for range 2 * f.Server.MaxConnectionsPerAddress {
		client := &http.Client{Transport: p.toWorkers}
		requests.Go(func() error {
			response, err := client.Head(worker.URL)
			if err == nil {
				err = response.Body.Close()
			}
			return err
		})
	}
	require.NoError(t, requests.Wait())
	require.Less(t, int(connections.Load()), f.Server.MaxConnectionsPerAddress)
}
