package cli

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/apitest"
)

func TestAuditLogIgnoresLogLevel(t *testing.T) {
	t.Parallel()
	for level, want := range map[string]int{"warn": 50, "error": 50, "off": 0} {
		var (
			s    config.File
			text bytes.Buffer
		)
		s.Log.Level = level
		log, reg := s.Log.Logger("causeway", &text), prometheus.NewRegistry()
		server := apitest.New(t, api.DefaultConfig(), api.RouteDeps{
			Log: log.Named("api"), Mirror: &fakeMirror{}, Events: events.NewLog(route.Route{}, "w1", 1, log, reg), Registry: reg, Fallback: http.NotFoundHandler(),
		})
		for range 50 {
			server.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/topics", http.NoBody))
		}
		log.Info("chatter")
		require.Equal(t, want, strings.Count(text.String(), "causeway.api.audit: write request"), level)
		require.NotContains(t, text.String(), "chatter")
	}
}

func TestLogSuppressesRepeatedWarningsButNotEvents(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { // synctest ensures that no timer outlives the test
		var text bytes.Buffer
		log := (&config.File{}).Log.Logger("causeway", &text)
		eventLog := events.NewLog(route.Route{}, "w1", 1, log.Named("events"), prometheus.NewRegistry())
		defer eventLog.Close()
		for range 50 {
			eventLog.Emit(events.Event{Type: events.RangeSkipped, Severity: events.Error})
			log.Warn("again")
		}
		require.Equal(t, 50, strings.Count(text.String(), "range_skipped"))
		require.Equal(t, 10, strings.Count(text.String(), "again"))
	})
}
