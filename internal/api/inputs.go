package api

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"

	"go.yaml.in/yaml/v3"

	"github.com/causeway-mirror/causeway/internal/route"
)

// declaredInputs is the part of an OpenAPI operation that describes its request.
type declaredInputs struct {
	Parameters []declaredParameter
	Body       *struct{} `yaml:"requestBody"`
}

type declaredParameter struct{ Name, In string }

// declaredOperations returns the write operations of openapi.yaml, by the pattern of their handler.
var declaredOperations = sync.OnceValue(func() map[string]declaredInputs { //nolint:gochecknoglobals // immutable
	var parsed struct {
		Paths map[string]struct{ Post, Put, Delete declaredInputs }
	}
	if err := yaml.Unmarshal(document, &parsed); err != nil {
		panic("BUG: " + err.Error())
	}
	all := map[string]declaredInputs{}
	for path, item := range parsed.Paths {
		all["POST "+path], all["PUT "+path], all["DELETE "+path] = item.Post, item.Put, item.Delete
	}
	return all
})

// checkInputs returns route.ErrInvalid if a write request has a query parameter or a body that its operation does not
// declare. The handler would ignore that input, so a request with ?dry_run=true would make a real change.
func checkInputs(r *http.Request, pattern string) error {
	if !isWrite(r.Method) || isPeriodic(r) {
		return nil
	}
	declared := declaredOperations()[pattern]
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return fmt.Errorf("%w: invalid query string; nothing was changed", route.ErrInvalid)
	}
	for name := range query {
		if name != RouteParameter && !slices.Contains(declared.Parameters, declaredParameter{name, "query"}) {
			return fmt.Errorf("%w: %s has no query parameter %q; nothing was changed", route.ErrInvalid, pattern, loggable(name))
		}
	}
	if declared.Body != nil || r.ContentLength == 0 {
		return nil
	}
	// Some HTTP clients always send an empty JSON value.
	body, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, maxBodyBytes))
	if err != nil || !slices.Contains([]string{"", "{}", "null"}, strings.TrimSpace(string(body))) {
		return fmt.Errorf("%w: %s takes no request body; nothing was changed", route.ErrInvalid, pattern)
	}
	r.Body, r.ContentLength, r.TransferEncoding = http.NoBody, 0, nil // the request may still be forwarded
	return nil
}
