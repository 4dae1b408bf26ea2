package rest

import (
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/controller"
)

// request is a request to a resource. args holds the path segments after the resource name.
type request struct {
	*http.Request

	term *controller.Term // set only in the controller's API
	args []string
}

// arg returns path segment i, or "" if there is none.
func (c request) arg(i int) string {
	if i < len(c.args) {
		return c.args[i]
	}
	return ""
}

// resource describes the endpoints that share a first path segment.
type resource struct {
	counts     []int // allowed numbers of further path segments
	slash      bool  // a trailing slash is ignored
	negotiated bool  // responses have a Vary header
	noPostBody bool  // POST rejects a request body
	allow      []string
	methods    map[string]func(http.ResponseWriter, request)
}

// maxBodyBytes limits the size of a request body.
const maxBodyBytes = 1 << 20

// serve passes a request to the handler of its resource, and rejects other requests as uReplicator's HTTP framework
// does. admit runs before the handler. If admit returns false, it has written the response.
func serve(w http.ResponseWriter, r *http.Request, resources map[string]resource, admit func(*request) bool) {
	parts := strings.Split(strings.TrimPrefix(r.URL.Path, "/"), "/")
	res, ok := resources[parts[0]]
	args := parts[1:]
	if n := len(args); n > 0 && args[n-1] == "" && res.slash {
		args = args[:n-1]
	}
	if !ok || !slices.Contains(res.counts, len(args)) || slices.Contains(args, "") {
		writeStatus(w, r, http.StatusNotFound)
		return
	}
	method := r.Method
	if method == http.MethodHead {
		method = http.MethodGet
	}
	handle, ok := res.methods[method]
	if !ok {
		w.Header().Set("Allow", strings.Join(res.allow, ", "))
		writeStatus(w, r, http.StatusMethodNotAllowed)
		return
	}
	req := request{Request: r, args: args}
	if !admit(&req) {
		return
	}
	r.Body = http.MaxBytesReader(w, r.Body, maxBodyBytes)
	if res.noPostBody && method == http.MethodPost && hasBody(r) {
		writeStatus(w, r, http.StatusUnsupportedMediaType)
		return
	}
	if res.negotiated {
		w.Header().Set("Vary", "Accept-Charset, Accept-Encoding, Accept-Language, Accept")
	}
	handle(w, req)
}

// hasBody reports whether the request has a body. If the length is unknown, it consumes one byte.
func hasBody(r *http.Request) bool {
	if r.ContentLength >= 0 {
		return r.ContentLength > 0
	}
	first := make([]byte, 1)
	n, _ := io.ReadFull(r.Body, first)
	return n > 0
}
