package registrytest

import (
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
)

// request is a parsed HTTP request.
type request struct {
	method string
	path   string
	// pattern is the path without a context, and with "*" for each variable, such as "subjects/*/versions".
	pattern string
	// subject is the subject in the path. If the path has no subject, only the context is set.
	subject subjectName
	// number is the version or the schema ID in the path.
	number string
	query  url.Values
	body   []byte
}

func readRequest(product Product, httpRequest *http.Request) (*request, error) {
	parsed := &request{
		method:  httpRequest.Method,
		path:    httpRequest.URL.EscapedPath(),
		subject: subjectName{context: defaultContext},
		query:   httpRequest.URL.Query(),
	}
	if httpRequest.Body != nil {
		body, err := io.ReadAll(httpRequest.Body)
		if err != nil {
			return nil, reject(http.StatusBadRequest, "read the request body: %v", err)
		}
		parsed.body = body
	}

	// The path is split before it is decoded, because a subject can contain "/".
	segments := strings.Split(strings.Trim(parsed.path, "/"), "/")
	for i, segment := range segments {
		decoded, err := url.PathUnescape(segment)
		if err != nil {
			return nil, reject(http.StatusBadRequest, "decode the path: %v", err)
		}
		segments[i] = decoded
	}

	hasContextPrefix := product.HasContexts && len(segments) > 2 && segments[0] == "contexts"
	if hasContextPrefix {
		parsed.subject.context = "." + strings.Trim(segments[1], ":.")
		segments = segments[2:]
	}

	resource := segments[0]
	hasSubject := resource == "subjects" || resource == "mode" || resource == "config"
	if hasSubject && len(segments) > 1 {
		parsed.subject = parseSubject(product, parsed.subject.context, segments[1])
		segments[1] = "*"
	}
	if resource == "subjects" && len(segments) > 3 {
		parsed.number = segments[3]
		segments[3] = "*"
	}
	if resource == "schemas" && len(segments) > 2 {
		parsed.number = segments[2]
		segments[2] = "*"
	}
	parsed.pattern = strings.Join(segments, "/")
	return parsed, nil
}

func (r *request) isRead() bool {
	isLookup := r.method == http.MethodPost && r.pattern == "subjects/*"
	return isLookup || r.method == http.MethodGet || r.method == http.MethodHead
}

func (r *request) flag(name string) bool {
	return strings.EqualFold(r.query.Get(name), "true")
}

// count returns a query parameter, or zero if the parameter is absent, invalid or negative.
func (r *request) count(name string) int {
	value, _ := strconv.Atoi(r.query.Get(name))
	return max(value, 0)
}

func (r *request) decode(target any) error {
	if err := json.Unmarshal(r.body, target); err != nil {
		return reject(http.StatusBadRequest, "invalid request body: %v", err)
	}
	return nil
}

func (r *request) versionKey() (versionKey, error) {
	if r.number == "latest" || r.number == "-1" {
		return versionKey{r.subject, latestVersion}, nil
	}
	version, err := strconv.Atoi(r.number)
	if err != nil || version < 1 {
		return versionKey{}, reject(codeInvalidVersion, "invalid version %q", r.number)
	}
	return versionKey{r.subject, version}, nil
}
