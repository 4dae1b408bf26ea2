package api

import (
	"cmp"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/printable"
	"github.com/causeway-mirror/causeway/internal/redact"
)

// auditRule says how a write is recorded. Reads are never recorded, and writes that the guard rejects always are.
type auditRule int

const (
	// auditCommand logs the request, and emits an event if it succeeds.
	auditCommand auditRule = iota
	// auditLogOnly logs a request that changes nothing.
	auditLogOnly
	// auditPeriodic records nothing. It is for the writes that the processes and the gateways send all the time.
	auditPeriodic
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
	log     hclog.Logger
	routes  Routes
	dryRuns pacer // the dry runs of viewers that exceed this rate are logged like rejections

	mu         sync.Mutex
	lastLogged time.Time // when a rejection was last logged; guarded by mu
	suppressed int       // rejections not logged since lastLogged; guarded by mu
}

// captureBody wraps the body of a write request, to keep its first bytes for the audit log.
func captureBody(r *http.Request) *prefixReader {
	body := &prefixReader{Reader: r.Body}
	if isWrite(r.Method) && r.Body != nil && r.Body != http.NoBody {
		r.Body = struct {
			io.Reader
			io.Closer
		}{body, r.Body}
	}
	return body
}

// record adds a finished write request to the audit log, and emits an event if it was a successful command. admitted
// says whether the request passed authorization.
func (a *audit) record(ex *exchange, body *prefixReader, admitted bool) {
	r := ex.request
	if !isWrite(r.Method) || admitted && ex.op.audit == auditPeriodic {
		return
	}
	suppressed, ok := a.shouldLog(admitted && (ex.caller.Role == Operator || a.dryRuns.allows(rejectionLogInterval)))
	if !ok {
		return
	}

	code := ex.response.status()
	args := []any{
		"actor", ex.caller.Name, "method", loggable(r.Method), "uri", loggable(r.URL.RequestURI()),
		"status", code, "client", r.RemoteAddr,
	}
	// A standby controller sets this header when it forwards a request, but any client can forge it.
	if forwardedFor := r.Header.Get("X-Forwarded-For"); forwardedFor != "" {
		args = append(args, "for", loggable(forwardedFor))
	}
	text := loggable(string(body.read))
	if text != "" {
		args = append(args, "body", text)
	}
	if suppressed > 0 {
		args = append(args, "suppressed_rejections", suppressed)
	}
	a.log.Info("write request", args...)

	if ex.isCommand && code < http.StatusMultipleChoices {
		a.emitCommand(ex, text)
	}
}

// emitCommand emits the event for a command. Only routes have events, so a command for the whole process goes to the
// route that it has added, or else to the first running route.
func (a *audit) emitCommand(ex *exchange, body string) {
	owner := ex.route
	if owner == nil {
		all := Listed(a.routes.Hosted())
		added, _ := findDirection(all, ex.addedRoute)
		owner = added.Server
		for i := range all {
			owner = cmp.Or(owner, all[i].Server)
		}
	}
	if owner == nil || owner.deps.Events == nil {
		return
	}

	target := *ex.request.URL
	query := target.Query()
	query.Del(RouteParameter) // the event names the route
	query.Del(DirectionParameter)
	target.RawQuery = query.Encode()
	owner.deps.Events.Emit(events.Event{
		Type:     events.CommandAccepted,
		Severity: events.Info,
		Actor:    ex.caller.Name,
		Topic:    loggable(ex.request.PathValue("topic")),
		Message:  ex.caller.Name + " ran " + loggable(ex.request.Method+" "+target.RequestURI()),
		Reason:   body,
	})
}

// loggable shortens a part of a request, and masks its secrets.
func loggable(text string) string {
	return redact.Text(printable.Text(text[:min(len(text), maxLoggedPath)]))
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
		suppressed = a.suppressed
		a.suppressed = 0
		a.lastLogged = now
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
