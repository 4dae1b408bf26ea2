package api

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// CodeDirectionRequired is the error code for a request that could concern either direction of a route.
const CodeDirectionRequired = "direction_required"

// directionRule serves a request that names no direction, for a route that has two. It writes the response, unless it
// returns an error. A rule either chooses the direction that has the subject of the request, or serves the request in
// both. It never lets the result of one direction stand for the whole route.
type directionRule func(directionPair) error

// directionPair is an authorized request with the two directions of its route.
//
// The directions can have different leaders, and one of them can have its state on a lost cluster. A rule therefore
// queries a direction with a subrequest, which runs in this process or is forwarded like any other request.
type directionPair struct {
	ex *exchange
	// first has topics. If second has topics too, first is the forward direction. second is nil only with
	// operation.includesSingle.
	first, second *HostedRoute
}

func (p directionPair) both() []*HostedRoute { return []*HostedRoute{p.first, p.second} }

// direction returns nil if the route does not have a direction.
func (p directionPair) direction(id route.Direction) *HostedRoute {
	if p.first.Direction == id {
		return p.first
	}
	return p.second
}

// applyRule serves the request with the rule of its operation.
func (p directionPair) applyRule() {
	p.ex.response.Header().Set("X-Content-Type-Options", "nosniff")
	if err := checkUndeclaredInputs(p.ex.request, p.ex.op); err != nil {
		writeFailure(p.ex.response, err)
		return
	}

	rule := p.ex.op.directions
	if rule == nil {
		rule = toDirectionOfTopic
	}
	if err := rule(p); err != nil {
		writeFailure(p.ex.response, err)
	}
}

// serve passes the request to one direction, which writes the response.
func (p directionPair) serve(direction *HostedRoute) { p.ex.server.dispatchTo(p.ex, direction) }

// directionRequired returns the error for a request that the server cannot assign to one direction.
func (p directionPair) directionRequired(advice string) error {
	return &responseError{
		status: http.StatusBadRequest,
		code:   CodeDirectionRequired,
		message: fmt.Sprintf("route %s has topics in both directions, from %s to %s and back; %s",
			p.first.Name, p.first.Source, p.first.Target, advice),
	}
}

// get reads a path of the API from the leader of a direction, and decodes the response unless into is nil. found is
// false after a 404.
func (p directionPair) get(direction *HostedRoute, path string, into any) (found bool, err error) {
	return p.getWithin(p.ex.server.cfg.LeaderTimeout, direction, path, into)
}

// getWithin is like get, with another timeout.
func (p directionPair) getWithin(
	timeout time.Duration, direction *HostedRoute, path string, into any,
) (found bool, err error) {
	ctx, cancel := context.WithTimeout(p.ex.request.Context(), timeout)
	defer cancel()
	r := p.ex.request.Clone(ctx) // keeps the caller's token
	r.Method = http.MethodGet
	r.Body = http.NoBody
	r.ContentLength = 0
	r.TransferEncoding = nil
	r.Header.Del("Accept")
	if r.URL, err = url.Parse(path); err != nil {
		return false, err
	}

	response := p.subrequest(direction, r)
	if response.code == http.StatusNotFound {
		return false, nil
	}
	err = response.decode(into)
	return err == nil, err
}

// repeat serves a copy of the request in one direction, and returns the response.
func (p directionPair) repeat(ctx context.Context, direction *HostedRoute) *recordedResponse {
	p.ex.isCommand = false // each direction emits its own event
	r := p.ex.request.Clone(ctx)
	if p.ex.op.handler.inputs.hasBody {
		// The copy must not share a reader with the original, because a transport may still read it after the response.
		r.Body = peekBody(p.ex.request, p.ex.op, func(body io.Reader) io.ReadCloser {
			text, _ := io.ReadAll(body) // the handler rejects truncated JSON
			return io.NopCloser(bytes.NewReader(text))
		})
	}
	return p.subrequest(direction, r) //nolint:contextcheck // r has the context
}

func (p directionPair) subrequest(direction *HostedRoute, r *http.Request) *recordedResponse {
	server := p.ex.server
	response := &recordedResponse{header: http.Header{}, direction: direction}
	sub := server.newExchange(response, r)
	sub.caller = p.ex.caller
	sub.reader = p.ex.reader
	sub.isCommand = isWrite(r.Method) && sub.op.audit == auditCommand

	p.ex.extendDeadline(sub.blockingTime() + forwardTimeout)
	body := captureBody(sub.request)
	server.dispatchTo(sub, direction)
	response.code = sub.response.status()
	if sub.isCommand && response.succeeded() {
		server.audit.emitCommand(sub, loggable(string(body.read)))
	}
	return response
}

// having returns the directions in which a path of the API exists. The error means that another direction may have the
// path too.
func (p directionPair) having(path string) (directions []*HostedRoute, err error) {
	for _, direction := range p.both() {
		found, getErr := p.get(direction, path, nil)
		if found {
			directions = append(directions, direction)
		}
		err = cmp.Or(err, getErr)
	}
	return directions, err
}

// withTopic returns the direction that has a source topic, or else the first direction.
func (p directionPair) withTopic(name string) (*HostedRoute, error) {
	direction, _, err := p.findTopic(name)
	return direction, err
}

// findTopic returns the direction that mirrors a source topic, or else the one that had it last. If the route has never
// had the topic, it returns the first direction, and known is false.
func (p directionPair) findTopic(name string) (direction *HostedRoute, known bool, err error) {
	if legal := coordination.ValidateTopic(name, 0) == nil; !legal { // no cutover can have moved such a topic
		return p.first, false, nil
	}

	var unknown error
	for _, candidate := range p.both() {
		var topic Topic
		found, getErr := p.get(candidate, "/api/v1/topics/"+url.PathEscape(name), &topic)
		if found && topic.States[status.StatePromoted]+topic.States[status.StateRetired] == 0 {
			return candidate, true, nil
		}
		unknown = cmp.Or(unknown, getErr) // a lost cluster must not block the topics of the other direction
	}
	return p.findStoppedTopic(name, unknown)
}

// findStoppedTopic is findTopic for a topic that no direction is known to mirror. unknown is the error of a direction
// that may mirror it. The wrong direction would copy the standby's records to the active cluster, so only a record
// decides without a response from both directions.
func (p directionPair) findStoppedTopic(name string, unknown error) (direction *HostedRoute, known bool, err error) {
	var newest cutover.TopicHistory
	for _, candidate := range p.both() {
		var stored cutover.TopicHistory
		_, getErr := p.get(candidate, placementPath+"/"+url.PathEscape(name), &stored)
		if stored.Known && stored.Generation >= newest.Generation {
			newest = stored
		}
		unknown = cmp.Or(unknown, getErr)
	}

	switch {
	case newest.Generation == 0 && unknown != nil:
		return nil, false, unknown
	case !newest.Known:
		return p.first, false, nil
	}
	return p.direction(newest.Direction), true, nil
}

// serveForTopic passes the request to the direction that has a topic.
func (p directionPair) serveForTopic(name string) error {
	direction, err := p.withTopic(name)
	if err != nil {
		return err
	}
	p.serve(direction)
	return nil
}

// requestedTopic returns the topic in the path or the query of a request, or "".
func requestedTopic(r *http.Request, op *operation) string {
	topic := r.PathValue("topic")
	if topic == "" && slices.Contains(op.handler.inputs.queryParameters(), "topic") {
		return r.URL.Query().Get("topic")
	}
	return topic
}

// toDirectionOfTopic is the default directionRule.
func toDirectionOfTopic(pair directionPair) error {
	topic := requestedTopic(pair.ex.request, pair.ex.op)
	if topic == "" {
		return pair.directionRequired("send this request with direction=forward or direction=reverse")
	}
	return pair.serveForTopic(topic)
}

// toEitherDirection is the directionRule of a request that has the same effect in both directions.
func toEitherDirection(pair directionPair) error {
	both := []HostedRoute{*pair.first, *pair.second}
	chosen, running := anyRoute(pair.ex.request.Context(), both).find(both)
	if !running {
		return pair.first.notRunningError()
	}
	pair.serve(&chosen)
	return nil
}

// toBothDirections is the directionRule of a command for the whole route. The command succeeds only if it succeeds in
// each direction that has topics. A direction without a leader does not stop the other one.
func toBothDirections(pair directionPair) error {
	ctx := pair.ex.request.Context()
	first := pair.repeat(ctx, pair.first)

	if !pair.second.Listed {
		// This direction may have its state on a lost cluster. A cutover that starts it reports a remaining pause.
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, unlistedTimeout)
		defer cancel()
	}
	second := pair.repeat(ctx, pair.second)

	if !first.succeeded() {
		return first.failure()
	}
	if pair.second.Listed && !second.succeeded() {
		return second.failure()
	}
	first.writeTo(pair.ex.response)
	return nil
}

// unlistedTimeout limits a command for a direction that has no topics.
const unlistedTimeout = 5 * time.Second

// recordedResponse is the response of one direction to a subrequest.
type recordedResponse struct {
	headerRecorder

	direction *HostedRoute
	body      bytes.Buffer
}

// Write implements http.ResponseWriter.
func (r *recordedResponse) Write(text []byte) (int, error) { return r.body.Write(text) }

func (r *recordedResponse) succeeded() bool { return r.code < http.StatusMultipleChoices }

// decode returns the error of a failed response. Otherwise it decodes the body, unless into is nil.
func (r *recordedResponse) decode(into any) error {
	if !r.succeeded() {
		return r.failure()
	}
	if into == nil {
		return nil
	}
	return json.Unmarshal(r.body.Bytes(), into)
}

// failure converts an error response to an error that names the direction.
func (r *recordedResponse) failure() error {
	body := ErrorResponse{Code: "unavailable", Message: http.StatusText(r.code)}
	_ = json.Unmarshal(r.body.Bytes(), &body) // a proxy in front of the leader may respond without JSON
	return &responseError{
		status:    r.code,
		code:      body.Code,
		message:   "route " + r.direction.NameWithClusters() + ": " + body.Message,
		retrySoon: r.header.Get("Retry-After") != "",
	}
}

func (r *recordedResponse) writeTo(w http.ResponseWriter) {
	maps.Copy(w.Header(), r.header)
	if r.header.Get("Content-Type") == "application/json" {
		w.Header().Del("Content-Length") // writeJSON can replace the response
		writeJSON(w, r.code, bytes.TrimSpace(r.body.Bytes()))
		return
	}
	w.WriteHeader(r.code)
	_, _ = r.body.WriteTo(w) // the client may have disconnected
}
