package schemasync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/causeway-mirror/causeway/internal/redact"
)

// requestTimeout limits one request. Confluent Schema Registry returns a page of 1,000 schemas within a second.
const requestTimeout = 15 * time.Second

// The modes of a registry.
const (
	modeImport    = "IMPORT"
	modeReadWrite = "READWRITE"
)

// Registry is the schema registry of a cluster.
type Registry struct {
	Cluster string       // the name of the cluster
	URL     string       // without credentials
	HTTP    *http.Client // adds the credentials; the caller closes its connections
}

// client sends single requests to a registry. It is safe for concurrent use. Its errors are of type *requestError.
//
// It uses sr.Client.Do with its own types. The types of package sr lack the flag "deleted", and would drop the fields of
// metadata and rules that they do not know.
type client struct {
	Registry

	api *sr.Client
	// context is the context that the URL names, such as ".dr". It is empty for the default context.
	context string
}

func newClient(registry Registry) *client {
	// NewClient fails only without a URL or an HTTP client, or with its own TLS options.
	api, _ := sr.NewClient(sr.URLs(registry.URL), sr.HTTPClient(registry.HTTP), sr.UserAgent("causeway"))
	_, name, _ := strings.Cut(registry.URL, contextsPath)
	return &client{Registry: registry, api: api, context: name}
}

// contextsPath precedes the name of a context in a URL.
const contextsPath = "/contexts/"

// inContext returns a client for a context below the client's own. An empty name keeps the context.
func (c *client) inContext(name string) *client {
	if name == "" {
		return c
	}
	registry := c.Registry
	base, _, _ := strings.Cut(registry.URL, contextsPath)
	registry.URL = base + contextsPath + url.PathEscape(c.context+name)
	return newClient(registry)
}

// contextPrefix returns what qualifies the subjects of a context, such as ":.dr:". It is empty for the default context.
func contextPrefix(name string) string {
	if name == "" {
		return ""
	}
	return ":" + name + ":"
}

// inOtherContext reports whether a result of client.localName is still qualified.
func inOtherContext(subject string) bool { return strings.HasPrefix(subject, ":.") }

// localName removes the client's own context from a subject. Confluent Schema Registry adds it to its responses.
func (c *client) localName(subject string) string {
	return strings.TrimPrefix(subject, contextPrefix(cmp.Or(c.context, ".")))
}

// localize applies localName to a version that the registry has returned.
func (c *client) localize(v *version) {
	v.qualified = inOtherContext(v.Subject)
	v.Subject = c.localName(v.Subject)
	for i := range v.References {
		v.References[i].Subject = c.localName(v.References[i].Subject)
	}
}

// requestError is the failure of one request.
type requestError struct {
	client  *client
	request string // the method and the path
	status  int    // the HTTP status, or 0 without a response
	err     error
}

// maxErrorBytes limits the text of a response in a message, because a proxy may return a whole page.
const maxErrorBytes = 200

func (e *requestError) Error() string {
	reason := e.err.Error()
	if failed, ok := errors.AsType[*url.Error](e.err); ok { // it repeats the URL
		reason = failed.Err.Error()
	}
	if response, ok := errors.AsType[*sr.ResponseError](e.err); ok {
		reason = fmt.Sprintf("HTTP %d: %s", response.StatusCode, describeResponse(response))
	}
	return fmt.Sprintf("%s at %s: %s", e.request, e.client.URL, reason)
}

// echoedCredentials matches the value of an Authorization header, which a proxy may repeat in its response.
var echoedCredentials = regexp.MustCompile(`(?i)\b(basic|bearer)\s+\S+`)

func describeResponse(response *sr.ResponseError) string {
	if response.StatusCode == http.StatusUnauthorized { // the text can have the credentials in any form
		return "the credentials are missing or wrong"
	}
	if response.StatusCode < http.StatusBadRequest {
		return "redirects are not followed, so configure the final URL"
	}

	text := echoedCredentials.ReplaceAllString(response.Error(), "$1 "+redact.Mask)
	text = strings.Join(strings.Fields(text), " ")
	text = strings.ToValidUTF8(text[:min(len(text), maxErrorBytes)], "")
	if response.ErrorCode != 0 {
		text += fmt.Sprintf(" (error code %d)", response.ErrorCode)
	}
	return text
}

func (e *requestError) Unwrap() error { return e.err }

// statusOf returns the HTTP status of an error, or 0.
func statusOf(err error) int {
	if failed, ok := errors.AsType[*requestError](err); ok {
		return failed.status
	}
	return 0
}

// rejected reports whether a registry has rejected one request, so that a repetition would fail too, but other requests
// may succeed.
func rejected(err error) bool {
	switch code := statusOf(err); code {
	case http.StatusUnauthorized, http.StatusRequestTimeout, http.StatusTooManyRequests:
		return false
	default:
		return code >= http.StatusBadRequest && code < http.StatusInternalServerError
	}
}

func notFound(err error) bool { return statusOf(err) == http.StatusNotFound }

// errorCode returns the registry's own error code, or 0. The status 404 alone can also come from a load balancer.
func errorCode(err error) int {
	if response, ok := errors.AsType[*sr.ResponseError](err); ok {
		return response.ErrorCode
	}
	return 0
}

// withQuery returns a context whose request has a query string.
func withQuery(ctx context.Context, query url.Values) context.Context {
	return sr.WithParams(ctx, sr.RawParams(query))
}

func (c *client) do(ctx context.Context, method, path string, body, into any) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	err := c.api.Do(ctx, method, path, body, into)
	if err == nil {
		return nil
	}

	failed := &requestError{client: c, request: method + " " + path, err: err}
	if response, ok := errors.AsType[*sr.ResponseError](err); ok {
		failed.status = response.StatusCode
	}
	return failed
}

func (c *client) get(ctx context.Context, path string, query url.Values, into any) error {
	return c.do(withQuery(ctx, query), http.MethodGet, path, nil, into)
}

// pathOf returns the path of a subject's resource.
func pathOf(resource, subject string) string {
	if subject == "." || subject == ".." { // the cleaned path would name another resource
		return resource + "/" + strings.Repeat("%2E", len(subject))
	}
	return resource + "/" + url.PathEscape(subject)
}

func versionsPath(subject string) string { return pathOf("/subjects", subject) + "/versions" }

func versionPath(at versionKey) string {
	return versionsPath(at.subject) + "/" + strconv.Itoa(at.number)
}

// withDeleted returns the query that includes the soft-deleted versions, or omits them.
func withDeleted(deleted bool) url.Values {
	if deleted {
		return url.Values{"deleted": {"true"}}
	}
	return url.Values{}
}

// version returns one version, or nil if the registry does not have it.
func (c *client) version(ctx context.Context, at versionKey, deleted bool) (*version, error) {
	var found version
	err := c.get(ctx, versionPath(at), withDeleted(deleted), &found)
	if notFound(err) {
		return nil, nil //nolint:nilnil // as documented
	}
	if err != nil {
		return nil, err
	}
	c.localize(&found)
	if inOtherContext(found.Subject) { // Confluent Schema Registry searches all contexts if the default one lacks the version
		return nil, nil //nolint:nilnil // as documented
	}
	found.Subject = at.subject
	found.Number = at.number
	return &found, nil
}

// hasID reports whether the registry resolves an ID.
func (c *client) hasID(ctx context.Context, id int) (bool, error) {
	err := c.get(ctx, "/schemas/ids/"+strconv.Itoa(id), nil, nil)
	if errorCode(err) == sr.ErrSchemaNotFound.Code {
		return false, nil
	}
	return err == nil, err
}

// register imports a schema, and returns the ID that the registry reports. A registry may ignore the ID and the version
// number, and Confluent Schema Registry replaces a version that exists.
func (c *client) register(ctx context.Context, at versionKey, id int, content schema) (int, error) {
	request := struct {
		schema

		ID      int `json:"id"`
		Version int `json:"version"`
	}{content, id, at.number}
	var response struct {
		ID int `json:"id"`
	}
	err := c.do(ctx, http.MethodPost, versionsPath(at.subject), request, &response)
	return response.ID, err
}

// lookup returns the version of a subject that the registry regards as equal to a schema, or nil. It changes nothing.
func (c *client) lookup(ctx context.Context, subject string, content schema) (*version, error) {
	var found version
	err := c.do(withQuery(ctx, withDeleted(true)), http.MethodPost, pathOf("/subjects", subject), content, &found)
	c.localize(&found)
	if rejected(err) || inOtherContext(found.Subject) {
		return nil, nil //nolint:nilnil // as documented
	}
	return &found, err
}

func (c *client) softDelete(ctx context.Context, at versionKey) error {
	return c.do(ctx, http.MethodDelete, versionPath(at), nil, nil)
}

type modeBody struct {
	Mode string `json:"mode"`
}

// mode returns the mode of the whole registry. A registry without modes is writable.
func (c *client) mode(ctx context.Context) (string, error) {
	var response modeBody
	err := c.get(ctx, "/mode", nil, &response)
	if unsupported(err) {
		return modeReadWrite, nil
	}
	return response.Mode, err
}

// unusedSubject has neither a version nor a mode.
const unusedSubject = "causeway-unused"

// ownMode returns the mode that overrides the global one for a subject, or "".
func (c *client) ownMode(ctx context.Context, subject string) (string, error) {
	var own modeBody
	err := c.get(ctx, pathOf("/mode", subject), nil, &own)
	if unsupported(err) {
		return "", nil
	}
	if err != nil {
		return "", err
	}

	// Some registries return the global mode instead of an error. They also do that for a subject that does not exist.
	err = c.get(ctx, pathOf("/mode", unusedSubject), nil, nil)
	if unsupported(err) {
		return own.Mode, nil
	}
	return "", err
}

func unsupported(err error) bool {
	code := statusOf(err)
	return code == http.StatusNotFound || code == http.StatusMethodNotAllowed || code == http.StatusNotImplemented
}

// setMode sets the mode of a subject. Without the parameter "force", Confluent Schema Registry would permanently delete the
// soft-deleted versions when the subject enters IMPORT mode.
func (c *client) setMode(ctx context.Context, subject, mode string) error {
	ctx = withQuery(ctx, url.Values{"force": {"true"}})
	return c.do(ctx, http.MethodPut, pathOf("/mode", subject), modeBody{mode}, nil)
}

func (c *client) setGlobalMode(ctx context.Context, mode string) error {
	return c.do(ctx, http.MethodPut, "/mode", modeBody{mode}, nil)
}

func (c *client) removeMode(ctx context.Context, subject string) error {
	return c.do(ctx, http.MethodDelete, pathOf("/mode", subject), nil, nil)
}

// config returns the settings of a subject, or nil if it has none. With inherited, they include those of the registry.
func (c *client) config(ctx context.Context, subject string, inherited bool) (settings, error) {
	query := url.Values{}
	if inherited {
		query.Set("defaultToGlobal", "true")
	}
	var found settings
	err := c.get(ctx, pathOf("/config", subject), query, &found)
	if notFound(err) && inherited { // the registry does not know the parameter
		err = c.get(ctx, "/config", nil, &found)
	}
	if notFound(err) {
		return nil, nil //nolint:nilnil // as documented
	}
	return found, err
}

// setLevel sets the compatibility level of a subject. It repeats the subject's other settings, because AxonOps removes those
// that a request omits.
func (c *client) setLevel(ctx context.Context, subject, level string, current settings) error {
	next := current.others()
	next["compatibility"] = level
	return c.do(ctx, http.MethodPut, pathOf("/config", subject), next, nil)
}

// otherContexts returns the names of the contexts below the client's own, without that part.
func (c *client) otherContexts(ctx context.Context) ([]string, error) {
	var names []string
	err := c.get(ctx, "/contexts", nil, &names)
	if unsupported(err) || rejected(err) {
		return nil, nil
	}
	var below []string
	for _, name := range names {
		if rest, found := strings.CutPrefix(name, c.context+"."); found && rest != "" {
			below = append(below, "."+rest)
		}
	}
	return below, err
}
