package api

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"net/http"
)

// respondIfChanged is like respond with status 200, and adds an entity tag. If the request names that tag in
// If-None-Match, the response is 304 without a body (RFC 9110, section 13.1.2). The leader polls the partitions of all
// workers this way, because decoding the unchanged status of thousands of idle partitions would be most of its work.
func respondIfChanged(w http.ResponseWriter, r *http.Request, body any) {
	text, err := json.Marshal(body)
	if err != nil {
		respond(w, http.StatusOK, body) // reports the error
		return
	}
	sum := sha256.Sum256(text)
	tag := `"` + base64.RawURLEncoding.EncodeToString(sum[:]) + `"`
	if w.Header().Set("ETag", tag); r.Header.Get("If-None-Match") == tag {
		w.WriteHeader(http.StatusNotModified)
		return
	}
	writeJSON(w, http.StatusOK, text)
}
