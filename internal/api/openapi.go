package api

import (
	_ "embed"
	"net/http"
)

// document is the OpenAPI description of the native API. A test checks it against the handlers.
//
//go:embed openapi.yaml
var document []byte

// openAPI handles GET /api/v1/openapi.yaml.
func openAPI(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/yaml")
	w.Header().Set("Cache-Control", "no-store")
	_, _ = w.Write(document)
}
