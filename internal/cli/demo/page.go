package demo

import (
	"embed"
	"encoding/json"
	"io/fs"
	"net/http"

	"github.com/causeway-mirror/causeway/internal/api"
)

// pagePath is the path of the demo's page. Like /ui/, it has one segment, so the web UI's relative paths reach the API.
const pagePath = "/demo/"

//go:embed page
var page embed.FS

// handler serves the page and its requests. The API server has checked the host and the origin of each request.
func (s *story) handler() http.Handler {
	files, err := fs.Sub(page, "page")
	if err != nil {
		panic("BUG: the embedded page is missing: " + err.Error())
	}
	mux := http.NewServeMux()
	mux.Handle("GET "+pagePath, http.StripPrefix(pagePath, http.FileServerFS(files)))
	for _, name := range []string{"runbook.md", "licenses.txt"} { // the web UI expects them beside its page
		mux.Handle("GET "+pagePath+name, http.RedirectHandler("/ui/"+name, http.StatusFound))
	}
	mux.HandleFunc("GET "+pagePath+"state", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(s.current()) // the client may have disconnected
	})
	mux.HandleFunc("POST "+pagePath+"stop", func(_ http.ResponseWriter, r *http.Request) { s.stopSource(r.Context()) })
	mux.HandleFunc("POST "+pagePath+"start", func(http.ResponseWriter, *http.Request) { s.startSource() })

	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Security-Policy", api.UIContentPolicy)
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set("Cache-Control", "no-store")
		mux.ServeHTTP(w, r)
	})
}
