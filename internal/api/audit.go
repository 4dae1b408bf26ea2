package api

import (
	"io"
	"net/http"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/redact"
)

// Limits of the audit log.
const (
	maxLoggedPath        = 1000        // bytes
	maxLoggedBody        = 256         // bytes; enough for any command and for the start of a backup
	rejectionLogInterval = time.Second // minimum time between log lines for rejected writes
)

// audit logs the client, the request and the response status of each write request. Write requests that fail
// authorization are logged at most once per second, so that an unauthenticated client cannot fill the disk.
type audit struct {
	log hclog.Logger

	mu         sync.Mutex
	lastLogged time.Time // when a rejection was last logged; guarded by mu
	suppressed int       // rejections not logged since lastLogged; guarded by mu
}

// begin wraps r.Body to capture its first bytes for the audit log. Call the returned function after the response is
// written, with the response status and whether the request passed authorization.
func (a *audit) begin(r *http.Request) (finish func(status int, admitted bool)) {
	if !isWrite(r.Method) {
		return func(int, bool) {}
	}
	body := &prefixReader{Reader: r.Body}
	if r.Body != nil && r.Body != http.NoBody {
		r.Body = struct {
			io.Reader
			io.Closer
		}{body, r.Body}
	}
	method, uri := r.Method[:min(len(r.Method), maxLoggedPath)], r.URL.RequestURI()
	return func(status int, admitted bool) {
		if admitted && (isCommit(r) || isGatewayReport(r)) {
			return
		}
		suppressed, ok := a.shouldLog(admitted)
		if !ok {
			return
		}
		args := []any{"method", method, "uri", redact.Text(uri[:min(len(uri), maxLoggedPath)]), "status", status, "client", r.RemoteAddr}
		// A standby controller sets this header when it forwards a request, but any client can forge it.
		if forwardedFor := r.Header.Get("X-Forwarded-For"); forwardedFor != "" {
			args = append(args, "for", printable(forwardedFor[:min(len(forwardedFor), maxLoggedPath)]))
		}
		if len(body.read) > 0 {
			args = append(args, "body", redact.Text(printable(string(body.read))))
		}
		if suppressed > 0 {
			args = append(args, "suppressed_rejections", suppressed)
		}
		a.log.Info("write request", args...)
	}
}

// printable replaces non-printable characters with spaces, so that a client cannot inject log lines.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' '
	}, text)
}

// shouldLog reports whether to log a write request. Log lines for rejected requests are rate-limited, so it also
// returns the number of rejected requests that were not logged since the last such line.
func (a *audit) shouldLog(admitted bool) (suppressed int, ok bool) {
	if admitted {
		return 0, true
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if now := time.Now(); now.Sub(a.lastLogged) >= rejectionLogInterval {
		suppressed, a.suppressed, a.lastLogged = a.suppressed, 0, now
		return suppressed, true
	}
	a.suppressed++
	return 0, false
}

// prefixReader records the first bytes that are read through it. It collapses consecutive whitespace, so that a client
// cannot hide the body from the log by padding it.
type prefixReader struct {
	io.Reader

	read []byte
}

// Read implements io.Reader.
func (b *prefixReader) Read(p []byte) (int, error) {
	n, err := b.Reader.Read(p)
	for i := 0; i < n && len(b.read) < maxLoggedBody; i++ {
		if last := len(b.read) - 1; p[i] > ' ' || last < 0 || b.read[last] > ' ' {
			b.read = append(b.read, p[i])
		}
	}
	return n, err
}
