package api

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
)

// parser reads the parameters and the body of a request. It collects the problems, so that one response lists all of
// them.
//
// A parse function must read each of its inputs whatever the request contains. The inputs that it reads from an empty
// request are the declared inputs of the operation.
type parser struct {
	request *http.Request
	query   url.Values
	maxWait time.Duration

	declared declaredInputs
	problems []string
}

func newParser(r *http.Request, maxWait time.Duration) *parser {
	return &parser{request: r, query: r.URL.Query(), maxWait: maxWait}
}

// failf records a problem.
func (p *parser) failf(format string, args ...any) {
	p.problems = append(p.problems, fmt.Sprintf(format, args...))
}

// check records err as a problem, unless it is nil.
func (p *parser) check(err error) {
	if err != nil {
		p.problems = append(p.problems, messageOf(err, route.ErrInvalid))
	}
}

func (p *parser) failed() bool { return len(p.problems) > 0 }

// err returns all problems as one error that wraps route.ErrInvalid, or nil. Call it once, after the parse function.
func (p *parser) err() error {
	if len(p.declared.singleValued) > 0 {
		for _, name := range slices.Sorted(maps.Keys(p.query)) {
			if count := len(p.query[name]); count > 1 && !slices.Contains(p.declared.multiValued, name) {
				p.failf("query parameter %s occurs %d times; it is allowed only once", name, count)
				break
			}
		}
	}
	if !p.failed() {
		return nil
	}
	return invalidf("%s", strings.Join(p.problems, "\n"))
}

// text returns a query parameter, or "" if it is absent.
func (p *parser) text(name string) string {
	p.declared.singleValued = append(p.declared.singleValued, name)
	return p.query.Get(name)
}

// texts returns a query parameter that may be repeated.
func (p *parser) texts(name string) []string {
	p.declared.multiValued = append(p.declared.multiValued, name)
	return p.query[name]
}

// flag returns a boolean query parameter whose default is false.
func (p *parser) flag(name string) bool {
	text := p.text(name)
	if p.query.Has(name) && text != "true" && text != "false" {
		p.failf("query parameter %s %q: must be true or false", name, text)
	}
	return text == "true"
}

// number returns a query parameter that is a non-negative integer.
func (p *parser) number(name string, fallback int64) int64 {
	text := p.text(name)
	if text == "" {
		return fallback
	}
	number, err := strconv.ParseInt(text, 10, 64)
	if err != nil || number < 0 {
		p.failf("query parameter %s %q: must be a non-negative integer", name, text)
		return fallback
	}
	return number
}

// waitTime returns a query parameter that is a duration of at most Config.MaxWait.
func (p *parser) waitTime(name string, fallback time.Duration) time.Duration {
	text := p.text(name)
	if text == "" {
		return fallback
	}
	wait, err := time.ParseDuration(text)
	if err != nil || wait < 0 || wait > p.maxWait {
		p.failf("query parameter %s %q: must be a duration from 0s to %s, such as 30s", name, text, p.maxWait)
		return 0
	}
	return wait
}

// oneOf returns a required query parameter that has one of the allowed values.
func (p *parser) oneOf(name string, allowed []string) string {
	text := p.text(name)
	if !slices.Contains(allowed, text) {
		p.failf("query parameter %s %q: must be one of %s", name, text, strings.Join(allowed, ", "))
	}
	return text
}

// emptyOrOneOf is like oneOf, for an optional parameter.
func (p *parser) emptyOrOneOf(name string, allowed []string) string {
	if p.text(name) == "" {
		return ""
	}
	return p.oneOf(name, allowed)
}

// checkTopic rejects a name that Kafka does not allow. A topic name becomes a part of ZooKeeper paths and of Kafka
// requests, whose errors would look like an outage.
func (p *parser) checkTopic(name string) {
	err := coordination.ValidateTopic(name, 0)
	if err == nil {
		return
	}
	if hint := selection.NameHint(name, nil); hint != "" {
		err = fmt.Errorf("%w; %s", err, hint)
	}
	p.check(err)
}

// none is the input of an operation that has no parameters and no body.
type none struct{}

func noInput(*parser) none { return none{} }

// inPath returns a parse function for one path parameter.
func inPath(name string) func(*parser) string {
	return func(p *parser) string { return p.request.PathValue(name) }
}

func topicInPath(p *parser) string {
	topic := p.request.PathValue("topic")
	p.checkTopic(topic)
	return topic
}

// topicInQuery returns "" if the request names no topic.
func topicInQuery(p *parser) string {
	topic := p.text("topic")
	if topic != "" {
		p.checkTopic(topic)
	}
	return topic
}

func partitionInPath(p *parser) route.Partition {
	topic := topicInPath(p)
	text := p.request.PathValue("partition")
	number, err := strconv.ParseInt(text, 10, 32)
	if err != nil {
		p.failf("partition %q is not a number", text)
	}
	return route.Partition{Topic: topic, Partition: int32(number)}
}

// jsonBody returns the request body, or the zero value if the body is empty.
func jsonBody[T any](p *parser) T {
	p.declared.hasBody = true
	var body T
	p.check(decode(p.request.Body, &body))
	return body
}

// decode reads a JSON request body and rejects unknown fields. If the body is empty, the destination value is
// unchanged.
func decode(body io.Reader, into any) error {
	decoder := json.NewDecoder(body)
	decoder.DisallowUnknownFields()
	err := decoder.Decode(into)
	// The message of this error names Go types, so it is replaced below.
	wrong, wrongType := errors.AsType[*json.UnmarshalTypeError](err)
	switch {
	case errors.Is(err, io.EOF):
		return nil
	case wrongType && wrong.Type.Kind() == reflect.String:
		return invalidf("%s: %s: must be a string", wrong.Field, wrong.Value)
	case wrongType && wrong.Field != "" && wrong.Type.Kind() == reflect.Slice:
		return invalidf("%s: %s: must be a list", wrong.Field, wrong.Value)
	case wrongType && wrong.Field != "":
		return invalidf("%s: %s: must be a number", wrong.Field, wrong.Value)
	case wrongType:
		return invalidf("invalid request body: expected a JSON object, found %s", wrong.Value)
	case err != nil:
		reason := strings.TrimPrefix(err.Error(), "json: ")
		if strings.HasPrefix(reason, "unknown field") { // this error has no type of its own
			reason += "; the body can have " + fieldNames(into)
		}
		return invalidf("invalid request body: %s", reason)
	}
	if _, err = decoder.Token(); !errors.Is(err, io.EOF) {
		return invalidf("invalid request body: unexpected data after the JSON value")
	}
	return nil
}

// fieldNames lists the JSON fields of the struct that body points to.
func fieldNames(body any) string {
	var names []string
	for _, field := range reflect.VisibleFields(reflect.TypeOf(body).Elem()) {
		if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); name != "" && name != "-" {
			names = append(names, strconv.Quote(name))
		}
	}
	return strings.Join(names, ", ")
}

// declaredInputs are the query parameters and the body that an operation reads.
type declaredInputs struct {
	singleValued, multiValued []string
	hasBody                   bool
}

func inputsOf[In any](parse func(*parser) In) declaredInputs {
	empty := newParser(&http.Request{URL: &url.URL{}, Body: http.NoBody}, 0)
	parse(empty)
	return empty.declared
}

func (d declaredInputs) queryParameters() []string {
	return slices.Concat(d.singleValued, d.multiValued)
}

// checkUndeclaredInputs returns route.ErrInvalid if a write request has a query parameter or a body that its operation
// does not declare. The handler would ignore that input, so a request with ?dry_run=true would make a real change.
// Periodic writes are not checked, because only Causeway's own processes send them.
func checkUndeclaredInputs(r *http.Request, op *operation) error {
	if !isWrite(r.Method) || op.audit == auditPeriodic {
		return nil
	}

	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return invalidf("invalid query string; nothing was changed")
	}
	declared := op.handler.inputs.queryParameters()
	for name := range query {
		if name != RouteParameter && name != DirectionParameter && !slices.Contains(declared, name) {
			return invalidf("%s has no query parameter %q; nothing was changed", op.pattern, loggable(name))
		}
	}

	if op.handler.inputs.hasBody || r.ContentLength == 0 {
		return nil
	}
	// Some HTTP clients always send an empty JSON value.
	body, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, op.bodyLimit()))
	if err != nil || !slices.Contains([]string{"", "{}", "null"}, strings.TrimSpace(string(body))) {
		return invalidf("%s takes no request body; nothing was changed", op.pattern)
	}

	// The request may still be forwarded.
	r.Body = http.NoBody
	r.ContentLength = 0
	r.TransferEncoding = nil
	return nil
}

// peekBody passes the body of a request to read, and leaves the body readable from its start.
func peekBody[T any](r *http.Request, op *operation, read func(io.Reader) T) T {
	var consumed bytes.Buffer
	body := http.MaxBytesReader(nil, r.Body, op.bodyLimit()) // repeats a read error for the handler
	result := read(io.TeeReader(body, &consumed))
	r.Body = io.NopCloser(io.MultiReader(&consumed, body))
	return result
}
