package app

import (
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/network"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestAPIConfigMatchesTheFile(t *testing.T) {
	t.Parallel()
	s := config.Default().Server
	s.MaxConnectionsOf = map[string]int{"10.0.0.5": 500, "FE80::0:1": 0}
	require.Equal(t, network.Quotas{PerAddress: 100, Overrides: map[string]int{"10.0.0.5": 500, "fe80::1": 0}, Total: 1000}, apiConfig(s).Connections)
	require.Equal(t, 5*time.Minute, apiConfig(s).IdleTimeout)
	s.TLS, s.Auth.TokenFile = config.ServerTLS{CertFile: "c", KeyFile: "k"}, "t"
	c := apiConfig(s)
	require.Equal(t, []string{"c", "k", "t"}, []string{c.CertFile, c.KeyFile, c.TokenFile})
}

func TestAdvertisedAddress(t *testing.T) {
	t.Parallel()
	own, err := os.Hostname()
	require.NoError(t, err)
	secure := config.ServerTLS{CertFile: "c", KeyFile: "k"}
	for _, row := range []struct {
		listen, at, hostname string
		tls                  config.ServerTLS
		want                 string
	}{
		{"127.0.0.1:0", "127.0.0.1:8080", "", config.ServerTLS{}, "http://127.0.0.1:8080"},
		{"127.0.0.1:0", "127.0.0.1:8080", "named", config.ServerTLS{}, "http://127.0.0.1:8080"},
		{":8080", "[::]:8080", "named", config.ServerTLS{}, "http://named:8080"},
		{"0.0.0.0:0", "0.0.0.0:99", "", config.ServerTLS{}, "http://" + own + ":99"},
		{"mirror-1.lab:8443", "10.0.0.5:8443", "", secure, "https://mirror-1.lab:8443"},
		{"[::1]:0", "[::1]:8443", "", secure, "https://[::1]:8443"},
	} {
		at, err := net.ResolveTCPAddr("tcp", row.at)
		require.NoError(t, err)
		require.Equal(t, row.want, advertisedAddress(at, config.Server{Listen: row.listen, TLS: row.tls}, row.hostname))
	}
	everywhere := &net.TCPAddr{IP: net.IPv6unspecified, Port: 8080}
	require.Equal(t, "http://[fd00::5]:8080", advertisedAddress(everywhere, config.Server{Listen: ":8080", Advertise: "fd00::5"}, "named"))
}

func TestOnlyAProcessOfTheSameDeploymentUsesAnotherPort(t *testing.T) {
	t.Parallel()
	open := func(name, target, listen string) (*Process, error) {
		f := config.Default()
		f.UseKafka()
		f.Route.Source.Name, f.Route.Source.Bootstrap = "a", []string{"127.0.0.1:1"}
		f.Route.Target.Name, f.Route.Target.Bootstrap = "b", []string{target}
		f.Route.Topics.Include = []string{"orders"}
		f.Coordination.Name = name
		f.Server.Listen = listen
		prog := bothRoles()
		prog.AnyPort = true
		p, err := launch(t, &f, prog)
		return p.Process, err
	}
	first, err := open("one", "127.0.0.1:2", "127.0.0.1:0")
	require.NoError(t, err)
	taken := strings.TrimPrefix(first.ListenURL(), "http://")

	second, err := open("one", "127.0.0.1:2", taken)
	require.NoError(t, err)
	require.NotEqual(t, first.ListenURL(), second.ListenURL())
	_, err = open("two", "127.0.0.1:2", taken)
	require.ErrorContains(t, err, syscall.EADDRINUSE.Error())
	_, err = open("one", "127.0.0.1:3", taken)
	require.ErrorContains(t, err, syscall.EADDRINUSE.Error())
}

func TestFilesWithOtherRoutesHaveOtherDeploymentIDs(t *testing.T) {
	t.Parallel()
	idOf := func(change func(*config.File)) string {
		f := fileWith("orders")
		f.UseKafka()
		change(f)
		return (&Process{initial: f, program: bothRoles()}).deploymentID()
	}
	id := idOf(func(*config.File) {})
	require.Equal(t, id, idOf(func(f *config.File) { f.Routes[0].Topics.Include = []string{"users"} }))
	require.NotEqual(t, id, idOf(func(f *config.File) { f.Routes[0].Source, f.Routes[0].Target = f.Routes[0].Target, f.Routes[0].Source }))
	require.NotEqual(t, id, idOf(func(f *config.File) {
		source := f.Clusters[f.Routes[0].Source]
		source.Bootstrap = []string{"127.0.0.1:9"}
		f.Clusters[f.Routes[0].Source] = source
	}))
}

// The leader publishes a loopback address, as if it were on another host. At that address, the follower reaches the leader
// of another deployment.
func TestRequestForTheLeaderDoesNotReachAnotherDeployment(t *testing.T) {
	t.Parallel()
	bootstrap := [2][]string{embedded(t, "a", 1, "orders").ListenAddrs(), embedded(t, "b", 1, "orders").ListenAddrs()}
	start := func(name, id, listen string) running {
		f, prog := config.Default(), bothRoles()
		f.UseKafka()
		f.Route.Source.Name, f.Route.Source.Bootstrap, f.Route.Target.Name, f.Route.Target.Bootstrap = "a", bootstrap[0], "b", bootstrap[1]
		f.Route.Topics.Include = []string{name}
		f.Coordination.Name = name
		f.Server.Listen = listen
		f.Server.Advertise = "127.0.0.1"
		prog.ID = id
		p, err := launch(t, &f, prog)
		require.NoError(t, err)
		testkit.AwaitTrue(t, func() bool {
			c, ok := p.Routes().Controller(route.ID{Name: route.DefaultName})
			if !ok {
				return false
			}
			_, err := c.Term()
			leader, _ := c.Leader(t.Context())
			return err == nil || leader.ID == "leader" && id != "leader"
		})
		return p
	}
	other := start("other", "leader", "127.0.0.1:0")
	start("own", "leader", strings.Replace(other.Address(), "http://127.0.0.1", "127.0.0.2", 1))
	follower := start("own", "follower", "127.0.0.1:0")
	send := func(to running, method, path string) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		to.server.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), method, path, http.NoBody))
		return w
	}
	statusOf := func(p running) (s api.Status) {
		require.NoError(t, json.Unmarshal(send(p, http.MethodGet, "/api/v1/status").Body.Bytes(), &s))
		return s
	}
	require.Equal(t, http.StatusServiceUnavailable, send(follower, http.MethodPost, "/api/v1/routes/default/pause").Code)
	require.False(t, statusOf(other).Route.Paused)
	require.True(t, statusOf(follower).Route.Partial)
}
