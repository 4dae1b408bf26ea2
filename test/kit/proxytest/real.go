package proxytest

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/kafkad"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Server is a real proxy that requires authentication. It resolves one broker's host name to 127.0.0.1, through a
// private hosts file.
type Server struct {
	// URL includes the credentials.
	URL string

	t       testing.TB
	process *kafkad.Process
	port    int
}

// StartTinyproxy starts an HTTP CONNECT proxy that allows only the port of the broker, which is given as host:port. It
// skips the test if a package is missing.
func StartTinyproxy(t testing.TB, broker string) *Server {
	t.Helper()
	const password = "s3cr3t" // Tinyproxy's configuration file allows no special characters
	host, port, err := net.SplitHostPort(broker)
	require.NoError(t, err)
	s := prepare(t, "tinyproxy", host)
	s.URL = withCredentials("http", kafkad.Loopback(s.port), password)
	s.writeFile("tinyproxy.conf", fmt.Sprintf("Listen 127.0.0.1\nPort %d\nTimeout 600\nMaxClients 200\nConnectPort %s\nBasicAuth %s %s\n",
		s.port, port, User, password))
	s.process.Args = append(s.process.Args, "-d", "-c", "tinyproxy.conf")
	s.Start()
	return s
}

// StartMicroSocks is like StartTinyproxy, for a SOCKS5 proxy that allows all ports.
func StartMicroSocks(t testing.TB, broker string) *Server {
	t.Helper()
	host, _, err := net.SplitHostPort(broker)
	require.NoError(t, err)
	s := prepare(t, "microsocks", host)
	s.URL = withCredentials("socks5", kafkad.Loopback(s.port), Password)
	s.process.Args = append(s.process.Args, "-i", "127.0.0.1", "-p", strconv.Itoa(s.port), "-u", User, "-P", Password)
	s.Start()
	return s
}

// prepare returns a server whose command line still needs the program's arguments.
func prepare(t testing.TB, program, host string) *Server {
	t.Helper()
	libraries, _ := filepath.Glob("/usr/lib/*/libnss_wrapper.so") // the pattern is valid
	if _, err := exec.LookPath(program); err != nil || len(libraries) == 0 {
		t.Skip("needs Debian's packages tinyproxy-bin, microsocks and libnss-wrapper")
	}
	ports, err := kafkad.FreePorts(1)
	require.NoError(t, err)

	s := &Server{t: t, port: ports[0], process: &kafkad.Process{Name: program, Dir: t.TempDir()}}
	s.writeFile("hosts", "127.0.0.1 "+host+"\n")
	s.process.Args = []string{"env", "LD_PRELOAD=libnss_wrapper.so", "NSS_WRAPPER_HOSTS=hosts", program}
	testkit.KeepLog(t, program, s.process.Log)
	t.Cleanup(s.Kill)
	return s
}

func (s *Server) writeFile(name, text string) {
	s.t.Helper()
	require.NoError(s.t, os.WriteFile(filepath.Join(s.process.Dir, name), []byte(text), 0o600))
}

// Start starts the proxy again after Kill, and waits until it accepts connections.
func (s *Server) Start() {
	s.t.Helper()
	require.NoError(s.t, s.process.Launch())
	require.NoError(s.t, s.process.Until(s.t.Context(), func(ctx context.Context) error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", kafkad.Loopback(s.port))
		if err != nil {
			return err
		}
		return conn.Close()
	}))
}

// Kill ends the proxy and all its tunnels.
func (s *Server) Kill() {
	s.t.Helper()
	require.NoError(s.t, s.process.Kill())
}
