package walkthrough_test

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// site simulates the hosts that a document describes.
type site struct {
	*harness.Document

	t       *testing.T
	address string      // replaces the default address of the API
	api     harness.API // a client for that address
}

// newSite opens a file of docs/. The replacements are those of harness.OpenDocument.
func newSite(t *testing.T, name string, replacements ...string) *site {
	t.Helper()
	s := &site{Document: openDocument(t, name), t: t, address: harness.FreeAddress(t)}
	s.api = harness.NewAPI(t, s.address)
	s.Env = append(s.Env, "CAUSEWAY_API="+s.api.URL)
	s.Replace(append(replacements, "127.0.0.1:8080", s.address)...)
	return s
}

func openDocument(t *testing.T, name string) *harness.Document {
	t.Helper()
	return harness.OpenDocument(t, filepath.Join("docs", name))
}

// siteToken is the API token for the documented examples that use authentication.
const siteToken = "s3cret"

// useToken creates the token file that the document names, and sets the variables as the document instructs.
func (s *site) useToken() {
	s.t.Helper()
	path := filepath.Join(s.t.TempDir(), "token")
	require.NoError(s.t, os.WriteFile(path, []byte(siteToken), 0o600))
	s.Replace("/etc/causeway/token", path)
	s.Env = append(s.Env, "CAUSEWAY_TOKEN_FILE="+path, "AUTH=Authorization: Bearer "+siteToken)
}

// command returns a step that is not in a document.
func command(line string) harness.Step { return harness.Step{Line: line} }

// step runs the only code block with the tag.
func (s *site) step(tag string) {
	s.t.Helper()
	s.Run(s.Block(tag)...)
}

// start starts a long-running program, which must exit with code 0 when it is stopped.
func (s *site) start(name string, step harness.Step, replacements ...string) *harness.Process {
	s.t.Helper()
	p := s.Start(name, step, replacements...)
	p.StopAtEnd()
	return p
}

// requireOutput starts a long-running command, waits until it prints the text, and stops it.
func (s *site) requireOutput(step harness.Step, text string) {
	s.t.Helper()
	p := s.Start("command", step)
	p.AwaitLog(text)
	p.Stop()
}

// awaitAPI waits until the response to a GET request contains the text.
func (s *site) awaitAPI(path, text string) {
	s.t.Helper()
	s.api.AwaitBody(path, http.StatusOK, text)
}

// awaitRoute waits until the status of the only route meets a condition, and returns that status.
func (s *site) awaitRoute(condition func(*status.Route) bool) *status.Route {
	s.t.Helper()
	var route *status.Route
	testkit.Await(s.t, func() error {
		var body struct{ Route status.Route }
		response := s.api.Get("/api/v1/status")
		if response.Decode(&body) != nil || !condition(&body.Route) {
			return fmt.Errorf("unexpected status: %s", response.Body)
		}
		route = &body.Route
		return nil
	})
	return route
}

// awaitReady waits until the only route is healthy and ready for a failover, and so has no warning.
func (s *site) awaitReady() {
	s.t.Helper()
	s.awaitRoute(func(r *status.Route) bool { return r.Healthy && r.Failover == status.Ready })
}

// browse runs a script of test/real/ui, and returns its standard output.
func browse(t *testing.T, chromium, script string, args ...string) string {
	t.Helper()
	return harness.BrowserScript(chromium, script, args...).Run(t).OK(t)
}

// inMemory starts an in-memory broker and returns its address. Each of the topics has four partitions and 200 records.
func inMemory(t *testing.T, name string, topics ...string) string {
	t.Helper()
	return inMemoryCluster(t, name, topics...).ListenAddrs()[0]
}

// inMemoryCluster is like inMemory, for a test that stops the broker.
func inMemoryCluster(t *testing.T, name string, topics ...string) *kfake.Cluster {
	t.Helper()
	options := []kfake.Opt{kfake.NumBrokers(1), kfake.ClusterID(name)}
	if len(topics) > 0 {
		options = append(options, kfake.SeedTopics(4, topics...))
	}
	c, err := kfake.NewCluster(options...)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	for _, topic := range topics {
		require.EqualValues(t, 200, kafkatest.Load(t, c.ListenAddrs(), kafkatest.LoadOptions{Topic: topic, Records: 200}).Committed)
	}
	return c
}

// portOf returns the port of HOST:PORT.
func portOf(address string) string {
	_, port, _ := net.SplitHostPort(address) // the addresses of the tests are valid
	return port
}

// freePortRange returns a value for the gateway's --port-range, for a cluster with one broker.
func freePortRange(t *testing.T) string {
	t.Helper()
	port := portOf(harness.FreeAddress(t))
	return port + "-" + port
}
