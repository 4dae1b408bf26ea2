package api

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestConfigNeedsTheTokenEvenIfOtherReadsDoNot(t *testing.T) {
	t.Parallel()
	h := harnessWithConfig(t, func(c *Config) { c.Tokens = []Token{{"dashboard", Viewer, tokenFile(t, "s3cret")}} })
	routeOf(h.server).deps.Config = func() any { return map[string]int{"streams": 4} }

	code, _, _ := h.do(t, "GET", "/api/v1/status")
	require.Equal(t, http.StatusOK, code)
	for _, header := range [][]string{nil, {"Authorization", "Bearer wrong"}} {
		code, _, _ = h.do(t, "GET", "/api/v1/config", header...)
		require.Equal(t, http.StatusUnauthorized, code)
	}
	code, _, body := h.do(t, "GET", "/api/v1/config", "Authorization", "Bearer s3cret")
	require.Equal(t, http.StatusOK, code)
	require.JSONEq(t, `{"yaml": "streams: 4\n"}`, body)
}
