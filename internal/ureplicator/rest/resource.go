package rest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/route"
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

// writeText writes a text/plain response. uReplicator uses that content type even for JSON.
func writeText(w http.ResponseWriter, code int, format string, args ...any) {
	text := format
	if len(args) > 0 {
		text = fmt.Sprintf(format, args...)
	}
	w.Header().Set("Accept-Ranges", "bytes")
	write(w, code, "text/plain;charset=utf-8", []byte(text))
}

// writeFailure responds 500, or 503 if this process is no longer the leader, so that the client retries.
func writeFailure(w http.ResponseWriter, err error, format string, args ...any) {
	if errors.Is(err, route.ErrNotLeader) {
		noLeader(w)
		return
	}
	writeText(w, http.StatusInternalServerError, format, args...)
}

// writeJSON responds 200 with JSON.
func writeJSON(w http.ResponseWriter, body any) { writeJSONStatus(w, http.StatusOK, body) }

func writeJSONStatus(w http.ResponseWriter, code int, body any) {
	text, err := json.Marshal(body)
	if err != nil { // not expected: body is always built by this package
		text = []byte("{}")
	}
	writeText(w, code, "%s", text)
}

func write(w http.ResponseWriter, code int, kind string, body []byte) {
	w.Header().Set("Content-Type", kind)
	w.Header().Set("X-Content-Type-Options", "nosniff") // responses can echo client input
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	w.WriteHeader(code)
	// The body is plain text or JSON, and the nosniff header prevents browsers from rendering it as HTML.
	_, _ = bytes.NewReader(body).WriteTo(w)
}

// statusText holds the texts that uReplicator's HTTP framework returns for a status code. Clients parse them.
type statusText struct{ reason, description, section string }

func statusTextOf(code int) statusText {
	switch code {
	case http.StatusNotFound:
		return statusText{"Not Found", "The server has not found anything matching the request URI", "10.4.5"}
	case http.StatusMethodNotAllowed:
		return statusText{
			"Method Not Allowed",
			"The method specified in the request is not allowed for the resource identified by the request URI",
			"10.4.6",
		}
	default:
		return statusText{
			"Unsupported Media Type",
			"The server is refusing to service the request because the entity of the request is in a format " +
				"not supported by the requested resource for the requested method",
			"10.4.16",
		}
	}
}

// writeStatus writes the generic error response of uReplicator's HTTP framework, in the media type that the Accept
// header selects.
func writeStatus(w http.ResponseWriter, r *http.Request, code int) {
	writeStatusText(w, r, code, statusTextOf(code))
}

// writeException responds to a request on which uReplicator fails with an uncaught exception. The status and the format are
// uReplicator's, but the description has the cause instead of a generic text.
func writeException(w http.ResponseWriter, req request, cause error) {
	writeStatusText(w, req.Request, http.StatusInternalServerError,
		statusText{"Internal Server Error", cause.Error(), "10.5.1"})
}

func writeStatusText(w http.ResponseWriter, r *http.Request, code int, details statusText) {
	uri := "http://www.w3.org/Protocols/rfc2616/rfc2616-sec10.html#sec" + details.section
	switch api.PreferredType(r) {
	case "text/html":
		write(w, code, "text/html;charset=utf-8", []byte(statusPage(details, uri)))
	case "text/plain":
		write(w, code, "text/xml", nil)
	case "application/xml":
		write(w, code, "application/xml", nil)
	default:
		text, err := json.Marshal(map[string]any{
			"code":         code,
			"contactEmail": nil,
			"description":  details.description,
			"homeRef":      "/",
			"reasonPhrase": details.reason,
			"uri":          uri,
		})
		if err != nil {
			text = nil
		}
		write(w, code, "application/json", text)
	}
}

// statusPage returns the HTML error page that uReplicator sends to browsers.
func statusPage(f statusText, uri string) string {
	return "<html>\n<head>\n   <title>Status page</title>\n</head>\n<body style=\"font-family: sans-serif;\">\n" +
		"<p style=\"font-size: 1.2em;font-weight: bold;margin: 1em 0px;\">" + f.reason + "</p>\n<p>" +
		html.EscapeString(f.description) + "</p>\n" +
		"<p>You can get technical details <a href=\"" + uri + "\">here</a>.<br>\n" +
		"Please continue your visit at our <a href=\"/\">home page</a>.\n</p>\n</body>\n</html>\n"
}

func noLeader(w http.ResponseWriter) {
	writeText(w, http.StatusServiceUnavailable, "No controller leads the cluster at the moment\n")
}
