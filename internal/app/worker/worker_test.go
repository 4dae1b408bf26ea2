package worker

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/program"
)

// unreachableSettings returns the settings of a worker that can reach neither Kafka nor ZooKeeper.
func unreachableSettings(t *testing.T) settings {
	t.Helper()
	s := settings{File: config.Default(), id: "w1"}
	s.Route.Source.Bootstrap, s.Route.Target.Bootstrap = []string{"127.0.0.1:1"}, []string{"127.0.0.1:2"}
	s.Route.Topics.Rename = "{topic}"
	s.Offsets.Store, s.Offsets.Dir = config.StoreFile, t.TempDir()
	s.Coordination.ZooKeeper, s.Server.Listen = "127.0.0.1:3", "127.0.0.1:0"
	return s
}

func TestWorkerStartsAndStopsWithoutKafkaOrZooKeeper(t *testing.T) {
	t.Parallel()
	s := unreachableSettings(t)
	p, err := setUp(t.Context(), &s, hclog.NewNullLogger())
	require.NoError(t, err)
	v := p.Host.Component("default").(*Worker)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- p.Run(ctx) }() // the test waits for this goroutine
	ask := func(method, path string) (code int, body string) {
		req, err := http.NewRequestWithContext(t.Context(), method, p.Address()+path, http.NoBody)
		require.NoError(t, err)
		req.Close = true
		resp, err := http.DefaultClient.Do(req)
		require.NoError(t, err)
		defer resp.Body.Close()
		if path != "/metrics" { // a session belongs to one route
			require.Equal(t, "none", resp.Header.Get(api.SessionHeader))
		}
		text, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		return resp.StatusCode, string(text)
	}
	code, body := ask(http.MethodGet, "/readyz")
	require.Equal(t, http.StatusServiceUnavailable, code)
	require.Contains(t, body, "zookeeper 127.0.0.1:3")
	code, body = ask(http.MethodPut, "/ratelimiter?messagerate=5")
	require.Equal(t, http.StatusOK, code, body)
	code, body = ask(http.MethodGet, "/metrics")
	require.Equal(t, http.StatusOK, code)
	for line := range strings.Lines(body) {
		if strings.HasPrefix(line, "causeway_") && strings.Contains(line, "helix") {
			require.Contains(t, line, `route="@source@target@1"`)
		}
	}
	cancel()
	require.NoError(t, <-ended)
	require.Equal(t, api.StateDraining, v.Snapshot().State)
}

// Regression test: the whole shutdown must finish within one shutdown timeout. Releasing the partitions and stopping
// the data path used to get a full timeout each.
func TestPartitionsAndMirrorEndWithinOneShutdownTimeout(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const limit = time.Minute
		v := &Worker{stopLimit: limit, log: hclog.NewNullLogger()}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		stopped := make(chan struct{})
		began := time.Now()
		err := v.participate(ctx, func(ctx context.Context) error {
			<-ctx.Done()
			<-time.After(limit - time.Second)
			return nil
		}, func() { close(stopped) }, nil)
		require.ErrorIs(t, err, program.ErrInternal)
		require.ErrorContains(t, err, "mirror did not stop")
		require.Equal(t, limit, time.Since(began))
		<-stopped
	})
}

func TestSetupErrorsAreReportedTogether(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	s := unreachableSettings(t)
	s.Server.Listen, s.Offsets.Dir = l.Addr().String(), "/dev/null/x"
	s.Route.Topics.MappingFile = "/dev/null/y"
	_, err = setUp(t.Context(), &s, hclog.NewNullLogger())
	for _, key := range []string{"server.listen", "offsets.dir", "route.topics."} {
		require.ErrorContains(t, err, key)
	}
}

func TestWorkerCanRunWithoutAnHTTPServer(t *testing.T) {
	t.Parallel()
	s := unreachableSettings(t)
	s.Compat.NoServer = true
	p, err := setUp(t.Context(), &s, hclog.NewNullLogger())
	require.NoError(t, err)
	defer func() { require.NoError(t, p.Close()) }()
	require.Empty(t, p.Address())
}

func TestFailedDataPathIsAnInternalError(t *testing.T) {
	t.Parallel()
	w := &Worker{stopLimit: time.Minute, log: hclog.NewNullLogger()}
	failure, mirrored := errors.New("disk full"), make(chan error, 1)
	mirrored <- failure
	err := w.participate(t.Context(), func(context.Context) error { return nil }, func() {}, mirrored)
	require.ErrorIs(t, err, program.ErrInternal)
	require.ErrorIs(t, err, failure)
}

func TestIgnoredPropertiesAreLoggedOnce(t *testing.T) {
	t.Parallel()
	s := unreachableSettings(t)
	s.Route.Source.Ignored = []string{"acks", "group.id"}
	var text bytes.Buffer
	p, err := setUp(t.Context(), &s, s.Logger("causeway", &text))
	require.NoError(t, err)
	require.NoError(t, p.Close())
	require.Equal(t, 1, strings.Count(text.String(), `cluster=source keys="acks,group.id"`))
}
