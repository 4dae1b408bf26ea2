package cli

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestListsCanBeWatched(t *testing.T) {
	t.Parallel()
	for _, words := range []string{"topics list", "topics describe orders", "partitions list", "workers list", "dead-letters list orders"} {
		t.Run(words, func(t *testing.T) {
			t.Parallel()
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			var rounds atomic.Int32
			web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == routesPath {
					if rounds.Add(1) == 2 {
						interrupt()
					}
					_, _ = io.WriteString(w, `{"routes":[{"name":"default"}]}`)
					return
				}
				_, _ = io.WriteString(w, `{"items":[]}`)
			}))
			defer web.Close()
			code, stdout, stderr := command(ctx, append(strings.Fields(words), "--watch", "--api", web.URL)...)
			require.Equal(t, 0, code, stderr)
			require.Equal(t, 2, strings.Count(stdout, "--- "), stdout)
		})
	}
}
