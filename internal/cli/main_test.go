package cli

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestMain(m *testing.M) {
	watchInterval = 10 * time.Millisecond
	completionTimeout = testkit.Timeout
	queryTimeout = testkit.Timeout
	limitGatewayMemory = func(int64) int64 { return 0 }
	limitMemory = func(context.Context, *config.File) func() { return func() {} } // near the limit, garbage collection would stall all tests
	time.Local = time.UTC                                                         // the golden files must not depend on the time zone
	// No command may reach a mirror that runs on this machine.
	os.Setenv("CAUSEWAY_API", "http://127.0.0.1:1")
	os.Unsetenv("CAUSEWAY_TOKEN_FILE")
	testkit.Main(m)
}

// command runs the causeway program inside the test process.
func command(ctx context.Context, args ...string) (code int, stdout, stderr string) {
	var out, errs bytes.Buffer
	code = Run(ctx, args, &out, &errs)
	return code, out.String(), errs.String()
}

// exits runs a command, requires its exit code, and returns its standard output followed by its standard error.
func exits(t *testing.T, want int, line string, more ...string) string {
	t.Helper()
	code, stdout, stderr := command(t.Context(), append(words(line), more...)...)
	require.Equal(t, want, code, "%s: %s%s", line, stdout, stderr)
	return stdout + stderr
}

// transcript writes commands and their results to the golden file of a test (see testkit.Transcript). A line of standard
// error starts with "! ". An argument 'file:TEXT' stands for the path of a file with that text.
type transcript struct {
	*testkit.Transcript

	t     *testing.T
	flags []string // are added to each command, and are not shown
	// server, if it is set, handles every request in memory. In a testing/synctest bubble, all times are then constant.
	server http.Handler
}

func newTranscript(t *testing.T, flags ...string) *transcript {
	t.Helper()
	return &transcript{Transcript: testkit.NewTranscript(t), t: t, flags: flags}
}

// newTranscriptOf returns a transcript whose commands reach a server in memory.
func newTranscriptOf(t *testing.T, server http.Handler) *transcript {
	t.Helper()
	return &transcript{Transcript: testkit.NewTranscript(t), t: t, server: server}
}

// run runs commands, and adds them to the transcript.
func (tr *transcript) run(lines ...string) {
	for _, line := range lines {
		tr.Add(line, tr.execute(line))
	}
}

// replay runs the commands that are in the golden file.
func (tr *transcript) replay() { tr.Replay(tr.execute) }

func (tr *transcript) execute(line string) string {
	args := words(line)
	for i, arg := range args {
		if text, isFile := strings.CutPrefix(arg, "file:"); isFile {
			args[i] = writeFile(tr.t, text)
		}
	}
	ctx, cancel := context.WithTimeout(tr.t.Context(), testkit.Timeout) // `run` continues if it accepts its settings
	defer cancel()
	if tr.server != nil {
		ctx = withServer(ctx, tr.server)
	}
	code, stdout, stderr := command(ctx, append(args, tr.flags...)...)

	output := fmt.Sprintf("exit code %d\n%s", code, stdout)
	output += regexp.MustCompile(`(?m)^.`).ReplaceAllString(stderr, "! $0")
	for flag := range slices.Chunk(tr.flags, 2) { // the printed commands repeat them
		output = strings.ReplaceAll(output, " "+strings.Join(flag, " "), "")
	}
	return output
}

// withServer returns a context in which each connection of a command leads to a server, without a socket.
func withServer(ctx context.Context, server http.Handler) context.Context {
	serveOnce := func(conn net.Conn) {
		defer conn.Close()
		request, err := http.ReadRequest(bufio.NewReader(conn))
		if err != nil {
			return
		}
		w := httptest.NewRecorder()
		w.Header().Set("Connection", "close")
		server.ServeHTTP(w, request)
		_ = w.Result().Write(conn)
	}
	dial := func(context.Context, string, string) (net.Conn, error) {
		client, conn := net.Pipe()
		go serveOnce(conn)
		return client, nil
	}
	return program.WithHost(ctx, program.Host{Dial: dial})
}

// running is a causeway command that runs in a goroutine of the test.
type running struct {
	out, errs testkit.Buffer
	stop      context.CancelFunc
	done      chan int
}

func start(t *testing.T, args ...string) *running {
	t.Helper()
	return startIn(t, t.Context(), args...)
}

// startIn is like start, with a context that is derived from the test's.
func startIn(t *testing.T, ctx context.Context, args ...string) *running {
	t.Helper()
	ctx, cancel := context.WithCancel(ctx)
	p := &running{stop: cancel, done: make(chan int, 1)}
	testkit.KeepLog(t, args[0], p.errs.String)
	var run sync.WaitGroup
	run.Go(func() { p.done <- Run(ctx, args, &p.out, &p.errs) })
	t.Cleanup(run.Wait) // the end of the test cancels ctx, and the command needs its clusters to stop
	return p
}

// awaitOutput waits until the standard output matches a regular expression, and returns the match.
func (p *running) awaitOutput(t *testing.T, pattern string) string {
	t.Helper()
	wanted := regexp.MustCompile(pattern)
	testkit.AwaitTrue(t, func() bool { return wanted.MatchString(p.out.String()) }, "no output matches %s", pattern)
	return wanted.FindString(p.out.String())
}

// api waits until the command prints its API URL, and returns the URL.
func (p *running) api(t *testing.T) string {
	t.Helper()
	return p.awaitOutput(t, `http://[0-9.:]+`)
}

// end cancels the command like a signal, requires the exit code 0, and returns all output.
func (p *running) end(t *testing.T) string {
	t.Helper()
	p.stop()
	require.Equal(t, exitOK, testkit.Receive(t, p.done))
	return p.out.String() + p.errs.String()
}

func writeFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "causeway.yaml")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}
