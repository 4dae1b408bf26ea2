package walkthrough_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

const (
	// waitTimeout limits each wait. It allows for process startup and session expiry on a machine with few cores.
	waitTimeout  = 60 * time.Second
	pollInterval = 50 * time.Millisecond
)

// site simulates the hosts that a document describes.
type site struct {
	document

	dir      string            // parent of the programs' working directories
	hosts    []string          // pairs for strings.NewReplacer: text in the document, local replacement
	programs map[string]string // paths of the built programs, by name
	environ  []string          // extra environment variables for runToCompletion
}

func newSite(t *testing.T, name string, hosts ...string) *site {
	t.Helper()
	if testing.Short() {
		t.Skip("builds and runs the programs; skipped with -short")
	}
	return &site{document: readDocument(t, name), dir: t.ArtifactDir(), hosts: hosts, programs: map[string]string{}}
}

// siteToken is the API token for the documented examples that use authentication.
const siteToken = "s3cret"

// useToken creates the token file that the document names, and sets CAUSEWAY_TOKEN_FILE as the document instructs.
func (s *site) useToken(t *testing.T) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(path, []byte(siteToken), 0o600))
	s.hosts = append(s.hosts, "/etc/causeway/token", path)
	s.environ = append(s.environ, "CAUSEWAY_TOKEN_FILE="+path)
}

// write writes the document's files to a program's directory. The argument more holds extra old/new replacement pairs,
// which take precedence.
func (s *site) write(t *testing.T, program string, more ...string) (dir string) {
	t.Helper()
	dir = filepath.Join(s.dir, program)
	require.NoError(t, os.MkdirAll(dir, 0o750))
	for name, text := range s.files {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(s.localize(text, more...)), 0o600))
	}
	return dir
}

// localize replaces the document's host names, ports and paths with local ones.
func (s *site) localize(text string, more ...string) string {
	return strings.NewReplacer(append(more, s.hosts...)...).Replace(text)
}

// binary returns the path of a program, and builds the program on first use.
func (s *site) binary(t *testing.T, name string) string {
	t.Helper()
	if at := s.programs[name]; at != "" {
		return at
	}
	at := filepath.Join(t.TempDir(), name)
	require.NoError(t, testkit.Build(t.Context(), name, at))
	s.programs[name] = at
	return at
}

// start starts a long-running program. The program is stopped when the test ends and must exit with code 0.
func (s *site) start(t *testing.T, name string, c command, more ...string) *kafkatest.Program {
	t.Helper()
	args := strings.Split(s.localize(strings.Join(c.words[1:], "\x00"), more...), "\x00")
	run := kafkatest.NewProgram(name, s.write(t, name, more...), append([]string{s.binary(t, c.words[0])}, args...)...)
	require.NoError(t, run.Start())
	t.Cleanup(func() {
		err := run.Stop()
		if t.Failed() {
			t.Log("--- "+name, "\n", run.Log())
		}
		require.NoError(t, err)
		require.Zero(t, run.ExitCode(), "exit code of %s", name)
	})
	return run
}

// do runs the curl calls and the short-lived commands of a code block, and checks their documented output.
func (s *site) do(t *testing.T, b block) {
	t.Helper()
	for _, c := range b {
		if c.words[0] != "curl" {
			s.runToCompletion(t, c)
			continue
		}
		s.call(t, c)
	}
}

// runToCompletion runs a command, which must succeed and print the documented output.
func (s *site) runToCompletion(t *testing.T, c command) {
	t.Helper()
	args := strings.Split(s.localize(strings.Join(c.words[1:], "\x00")), "\x00")
	program := s.binary(t, c.words[0]) // the build must not count against the timeout
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	execute := func() ([]byte, error) {
		run := exec.CommandContext(ctx, program, args...)
		run.Dir = s.dir // shared, so that a command can read files that an earlier command wrote
		run.Env = append(os.Environ(), s.environ...)
		return run.CombinedOutput()
	}
	out, err := execute()
	// After a slow checkpoint commit, `groups sync` correctly reports an earlier offset. An operator would run it again.
	repeatable := strings.HasPrefix(strings.Join(args, " "), "groups sync ")
	for repeatable && ctx.Err() == nil && (err != nil || !strings.Contains(string(out), ": exact")) {
		<-time.After(pollInterval)
		out, err = execute()
	}
	// An export is incomplete until the partitions of a topic that was just added have their first checkpoints.
	for ctx.Err() == nil && err != nil && strings.HasPrefix(strings.Join(args, " "), "offsets export ") {
		<-time.After(pollInterval)
		out, err = execute()
	}
	// `status` exits with 1 until the route is healthy. A document that expects a problem shows the start of the output.
	for args[0] == "status" && ctx.Err() == nil && (c.body == "" && err != nil || !strings.HasPrefix(string(out), c.body)) {
		<-time.After(pollInterval)
		out, err = execute()
	}
	if exit, failed := errors.AsType[*exec.ExitError](err); failed && args[0] == "status" && c.body != "" && exit.ExitCode() == 1 {
		err = nil
	}
	require.NoError(t, err, "%v: %s", c.words, out)
	require.True(t, strings.HasPrefix(string(out), c.body), "%v printed %s", c.words, out)
}

// call sends the request of a curl command. It retries a GET until the response matches the document.
func (s *site) call(t *testing.T, c command) {
	t.Helper()
	require.NotZero(t, c.status, "the document gives no expected response for %v", c.words)
	method, address, body := "", "", ""
	var authorization []string
	for i := 1; i < len(c.words); i++ {
		switch c.words[i] {
		case "-X":
			i++
			method = c.words[i]
		case "-H":
			i++
			require.Equal(t, `"$AUTH"`, c.words[i])
			authorization = []string{"Bearer " + siteToken}
		case "-d":
			i++
			body = c.words[i]
		default:
			require.Empty(t, address, "unexpected curl argument %s", c.words[i])
			address = c.words[i]
		}
	}
	if method == "" {
		method = http.MethodGet
		require.Empty(t, body, "a request with a body needs -X: %v", c.words)
	}
	deadline := time.Now().Add(waitTimeout)
	for {
		status, got := fetch(t, method, s.localize(address), body, authorization...)
		if status == c.status && strings.HasPrefix(got, c.body) {
			return
		}
		if method != http.MethodGet || time.Now().After(deadline) {
			require.Equal(t, [2]any{c.status, c.body}, [2]any{status, got}, "%v", c.words)
			require.FailNow(t, "the response does not start as documented", "%v: %s", c.words, got)
		}
		<-time.After(pollInterval)
	}
}

// fetch sends one request. If there is no response, it returns status 0 and the error text.
func fetch(t *testing.T, method, address, body string, authorization ...string) (status int, text string) {
	t.Helper()
	if !strings.Contains(address, "://") {
		address = "http://" + address
	}
	req, err := http.NewRequestWithContext(t.Context(), method, address, strings.NewReader(body))
	require.NoError(t, err)
	req.Header.Set("Accept", "*/*")
	req.Header["Authorization"] = authorization
	if body != "" {
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded") // curl's default for -d
	}
	client := &http.Client{Timeout: waitTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	read, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err.Error()
	}
	return resp.StatusCode, string(read)
}

// records returns the number of records in a topic.
func records(t *testing.T, kafka *kafkatest.Cluster, topic string) int64 {
	t.Helper()
	ends, err := kadm.NewClient(kafka.Client(t)).ListEndOffsets(t.Context(), topic)
	require.NoError(t, err)
	require.NoError(t, ends.Error())
	sum := int64(0)
	ends.Each(func(o kadm.ListedOffset) { sum += o.Offset })
	return sum
}
