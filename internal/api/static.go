package api

import (
	"cmp"
	"embed"
	"io"
	"io/fs"
	"net/http"

	"github.com/causeway-mirror/causeway/docs"
)

// staticOperations serve the files that are the same in every installation. They need no token, because the web UI must
// load before it can prompt for the token.
func staticOperations() []operation {
	return []operation{
		{
			pattern: "GET /{$}",
			scope:   scopeProcess,
			access:  accessPublic,
			handler: handler{serve: redirectToStartPage},
		},
		{
			pattern: "GET /ui/",
			scope:   scopeProcess,
			access:  accessPublic,
			handler: respondsWith(ui()),
		},
		{
			pattern: "GET /api/v1/openapi.yaml",
			scope:   scopeProcess,
			access:  accessPublic,
			handler: respondsWith(http.HandlerFunc(openAPI)),
		},
	}
}

func redirectToStartPage(ex *exchange, r *http.Request) error {
	http.Redirect(ex.response, r, cmp.Or(ex.server.deps.StartPage, "/ui/"), http.StatusFound) //nolint:gosec // not from the request
	return nil
}

//go:embed web
var web embed.FS

// UIContentPolicy is the Content-Security-Policy of the web UI. It allows only same-origin resources and requests, and
// it forbids framing.
const UIContentPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// ui serves the embedded web UI under /ui/. `make ui` builds the sources in ui/ into the directory web/, which is
// checked in.
func ui() http.Handler {
	pages, err := fs.Sub(web, "web")
	if err != nil {
		panic("BUG: the embedded web directory is missing: " + err.Error())
	}
	files := http.StripPrefix("/ui/", http.FileServerFS(pages))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Security-Policy", UIContentPolicy)
		w.Header().Set("Referrer-Policy", "no-referrer")
		w.Header().Set("Cache-Control", "no-cache") // a cached UI from another release may not match this API
		if r.URL.Path == "/ui/runbook.md" {
			w.Header().Set("Content-Type", "text/markdown; charset=utf-8")
			_, _ = io.WriteString(w, docs.Runbook) // the client may have disconnected
			return
		}
		files.ServeHTTP(w, r)
	})
}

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
