package rest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/control"
)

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
	if errors.Is(err, control.ErrNotLeader) {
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
			"Method Not Allowed", "The method specified in the request is not allowed for the resource identified by the request URI", "10.4.6",
		}
	case http.StatusUnsupportedMediaType:
		return statusText{
			"Unsupported Media Type",
			"The server is refusing to service the request because the entity of the request is in a format not supported by the requested resource for the requested method",
			"10.4.16",
		}
	}
	return statusText{"Internal Server Error", "The server encountered an unexpected condition which prevented it from fulfilling the request", "10.5.1"}
}

// writeStatus writes the generic error response of uReplicator's HTTP framework, in the media type that the Accept
// header selects.
func writeStatus(w http.ResponseWriter, r *http.Request, code int) {
	f := statusTextOf(code)
	uri := "http://www.w3.org/Protocols/rfc2616/rfc2616-sec10.html#sec" + f.section
	switch api.PreferredType(r) {
	case "text/html":
		write(w, code, "text/html;charset=utf-8", []byte(statusPage(f, uri)))
	case "text/plain":
		write(w, code, "text/xml", nil)
	case "application/xml":
		write(w, code, "application/xml", nil)
	default:
		text, err := json.Marshal(map[string]any{
			"code": code, "contactEmail": nil, "description": f.description, "homeRef": "/", "reasonPhrase": f.reason, "uri": uri,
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
		"<p style=\"font-size: 1.2em;font-weight: bold;margin: 1em 0px;\">" + f.reason + "</p>\n<p>" + f.description + "</p>\n" +
		"<p>You can get technical details <a href=\"" + uri + "\">here</a>.<br>\n" +
		"Please continue your visit at our <a href=\"/\">home page</a>.\n</p>\n</body>\n</html>\n"
}

func noLeader(w http.ResponseWriter) {
	writeText(w, http.StatusServiceUnavailable, "No controller leads the cluster at the moment\n")
}
