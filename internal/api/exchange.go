package api

import (
	"bytes"
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/causeway-mirror/causeway/internal/cmdline"
	"github.com/causeway-mirror/causeway/internal/network"
	"github.com/causeway-mirror/causeway/internal/route"
)

// exchange is one request with its response. Each stage of the request records its result here for the later stages.
type exchange struct {
	server   *Server
	request  *http.Request
	response *countingWriter

	exposed      bool // the listener is not on a loopback address
	knowsSession bool // the request has named the session of its recipient; see SessionHeader

	op          *operation
	foreignHost bool         // the request is a health probe whose Host header is not allowed
	route       *RouteServer // nil for scopeProcess, and while no running route is selected
	caller      Caller
	admin       Admin // set for scopeAdmin, on the leader
	tokenErr    error // why the caller could not be identified

	admitted bool            // the request has a slot, or needs none
	reader   *readerCapacity // nil unless the request uses the capacity of readers
	gateway  *gatewayShare   // nil unless the request is a report
	releases []func()

	isCommand  bool     // the request makes a change in this process; forwarding resets the field
	addedRoute route.ID // the route that the request has added
}

// atEnd makes admission.finish call release.
func (ex *exchange) atEnd(release func()) { ex.releases = append(ex.releases, release) }

// markAdmitted also protects the connection from eviction, unless reservation is nil.
func (ex *exchange) markAdmitted(reservation *network.Reservation) {
	ex.admitted = true
	if conn := connectionOf(ex.request); conn != nil {
		conn.Admit(reservation)
	}
}

// makeCancelable returns a function that ends the context of the request.
func (ex *exchange) makeCancelable() context.CancelCauseFunc {
	ctx, cancel := context.WithCancelCause(ex.request.Context())
	ex.request = ex.request.WithContext(ctx)
	ex.atEnd(func() { cancel(nil) })
	return cancel
}

// expensive returns the semaphores of the caller's role.
func (ex *exchange) expensive() expensiveLimits {
	if ex.reader != nil {
		return ex.reader.expensive
	}
	return ex.server.admission.expensive
}

// runHandler runs the handler of the operation in this process, within the limits of the operation.
func (ex *exchange) runHandler() {
	if ex.op.requires != nil {
		if err := ex.op.requires(ex); err != nil {
			writeFailure(ex.response, err)
			return
		}
	}

	ctx := ex.request.Context()
	if ex.op.timeout != 0 {
		timeout := ex.blockingTime()
		ex.extendDeadline(timeout)
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}

	r := ex.request.WithContext(ctx)
	r.Body = http.MaxBytesReader(ex.response, r.Body, ex.op.bodyLimit())
	if err := ex.op.handler.serve(ex, r); err != nil {
		writeFailure(ex.response, err)
	}
}

func (ex *exchange) blockingTime() time.Duration {
	return ex.op.blockingTime(ex.request, ex.server.cfg.MaxWait)
}

// extendDeadline sets the write deadline of a long-running request to wait plus the normal write timeout.
func (ex *exchange) extendDeadline(wait time.Duration) {
	// Setting the deadline fails for writers that do not support deadlines, such as test recorders. Those writers do
	// not need a deadline, so the error is ignored.
	_ = http.NewResponseController(ex.response).SetWriteDeadline(time.Now().Add(wait + ex.server.cfg.WriteTimeout))
}

// countingWriter records the response status for the metrics and the audit log.
type countingWriter struct {
	http.ResponseWriter

	code int
	// reserve, if set, is called with the size of a JSON response. Its error replaces that response.
	reserve func(bytes int) error
	// replace, if set, is called with the status of a JSON response. Its error replaces that response.
	replace func(code int) error
	// onlyRoute, if set, returns the name of the route, or "" unless the deployment is known to have only one.
	onlyRoute func() string
}

// withoutNeedlessRoute removes --route from the commands in a JSON response, if the deployment has one route.
func withoutNeedlessRoute(w http.ResponseWriter, text []byte) []byte {
	counting, ok := w.(*countingWriter)
	if !ok || counting.onlyRoute == nil || !bytes.Contains(text, []byte(" --route ")) {
		return text
	}
	name := counting.onlyRoute()
	if name == "" {
		return text
	}
	return cmdline.RewriteJSON(text, func(line string) string { return cmdline.WithoutRoute(line, name) })
}

// WriteHeader records the first status and writes it.
func (c *countingWriter) WriteHeader(code int) {
	c.code = cmp.Or(c.code, code)
	c.ResponseWriter.WriteHeader(code)
}

// Unwrap lets http.ResponseController reach the connection.
func (c *countingWriter) Unwrap() http.ResponseWriter { return c.ResponseWriter }

func (c *countingWriter) status() int { return cmp.Or(c.code, http.StatusOK) }
