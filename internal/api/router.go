package api

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// router finds the operation of a request.
type router struct {
	mux        *http.ServeMux        // only matches; its handlers do nothing
	operations map[string]*operation // by pattern
	roots      map[string]bool       // the first segments of the paths
}

func newRouter(operations []operation) *router {
	rt := &router{mux: http.NewServeMux(), operations: map[string]*operation{}, roots: map[string]bool{}}
	for i := range operations {
		op := &operations[i]
		rt.mux.HandleFunc(op.pattern, func(http.ResponseWriter, *http.Request) {})
		rt.operations[op.pattern] = op

		_, path, _ := strings.Cut(op.pattern, " ")
		rt.roots[firstSegment(path)] = true
	}
	return rt
}

func firstSegment(path string) string {
	first, _, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	return first
}

// match returns the operation of a request, and sets the path values of the request. For an unknown method or path, it
// returns an operation that no router has.
func (rt *router) match(r *http.Request) *operation {
	recorded := rt.record(r)
	op, found := rt.operations[r.Pattern]
	switch {
	case !found:
		return &operation{scope: scopeRoute} // the allowed methods depend on the route
	case recorded.code != 0: // the mux redirects to the normalized path
		return &operation{
			pattern: op.pattern,
			scope:   scopeProcess,
			access:  op.access,
			handler: handler{inputs: op.handler.inputs, serve: respondsWith(rt.mux).serve},
		}
	}
	return op
}

func (rt *router) has(op *operation) bool { return rt.operations[op.pattern] != nil }

// isNative reports whether a request is for Causeway's own API rather than for uReplicator's API. A request for the
// root path is native only if it comes from a browser. Other clients get the same 404 as from uReplicator.
func (rt *router) isNative(r *http.Request) bool {
	if r.URL.Path == "/" {
		return PreferredType(r) == "text/html"
	}
	return rt.roots[firstSegment(r.URL.Path)]
}

// reject responds to a request that matches no pattern. The mux chooses between 404 and 405 and lists the allowed
// methods. Its plain-text body is replaced with a JSON error.
func (rt *router) reject(w http.ResponseWriter, r *http.Request) {
	recorded := rt.record(r)
	switch recorded.code {
	case http.StatusMethodNotAllowed:
		allow := recorded.header.Get("Allow")
		w.Header().Set("Allow", allow)
		message := r.Method + " is not allowed for this path; allowed methods: " + allow
		writeError(w, recorded.code, "method_not_allowed", message)
	case http.StatusNotFound:
		writeError(w, recorded.code, "not_found", "no such path: "+r.URL.Path)
	default: // the mux redirects to the normalized path
		rt.mux.ServeHTTP(w, r)
	}
}

// record returns the response of the mux itself. The code is 0 if a pattern matches the request.
func (rt *router) record(r *http.Request) *headerRecorder {
	recorded := &headerRecorder{header: http.Header{}}
	rt.mux.ServeHTTP(recorded, r)
	return recorded
}

// headerRecorder records the status and headers of a response and discards the body.
type headerRecorder struct {
	header http.Header
	code   int
}

// Header implements http.ResponseWriter.
func (h *headerRecorder) Header() http.Header { return h.header }

// WriteHeader records the status.
func (h *headerRecorder) WriteHeader(code int) { h.code = code }

// Write discards the body.
func (*headerRecorder) Write(body []byte) (int, error) { return len(body), nil }

// PreferredType returns the supported media type that the Accept header ranks highest (RFC 9110 §12.5.1). The default
// is JSON.
func PreferredType(r *http.Request) string {
	preferred := "application/json"
	highest := 0.0
	for part := range strings.SplitSeq(r.Header.Get("Accept"), ",") {
		kind, rest, _ := strings.Cut(part, ";")
		quality := 1.0
		for param := range strings.SplitSeq(rest, ";") {
			key, value, _ := strings.Cut(strings.TrimSpace(param), "=")
			if given, err := strconv.ParseFloat(value, 64); key == "q" && err == nil {
				quality = given
			}
		}
		kind = strings.ToLower(strings.TrimSpace(kind))
		switch {
		case !(quality > highest): // the negated comparison is also true for NaN
		case slices.Contains([]string{"text/html", "text/plain", "application/xml", "application/json"}, kind):
			preferred = kind
			highest = quality
		case kind == "*/*" || kind == "application/*":
			preferred = "application/json"
			highest = quality
		}
	}
	return preferred
}
