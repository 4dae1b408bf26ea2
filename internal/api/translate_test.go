package api

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

func TestOffsetsAreTranslated(t *testing.T) {
	t.Parallel()
	s := serverOf(t, "worker", nil, unchanged)
	for query, want := range map[string]string{
		"?topic=orders&partition=2&offset=5": `{"items":[{"topic":"orders","partition":2,"offset":5,"target_topic":"orders","target_partition":2,"target_offset":4,"exact":true,"reason":""}],"next":""}`,
		"?group=billing&limit=1&after=orders/0000000000": `{"items":[{"topic":"orders","partition":1,"offset":17,"target_topic":"orders","target_partition":1,` +
			`"target_offset":16,"exact":true,"reason":""}],"next":"orders/0000000001","partial":true}`,
	} {
		code, body := call(t, s, "GET", "/api/v1/offsets/translate"+query, "")
		require.Equal(t, http.StatusOK, code, body)
		require.JSONEq(t, want, body)
	}
	replay(t, s)
}

// blockedTranslator counts the translations that have started. They block until release is closed.
type blockedTranslator struct {
	fakeTranslator
	started atomic.Int32
	release chan struct{}
}

func (b *blockedTranslator) Translate(context.Context, route.Partition, route.Offset) (route.Translation, error) {
	b.started.Add(1)
	<-b.release
	return route.Translation{}, nil
}

func TestManyTranslationsDoNotReadLogsAtOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := serverOf(t, "worker", nil, unchanged)
		translator := &blockedTranslator{release: make(chan struct{})}
		routeOf(s).deps.Translator = translator
		var wg sync.WaitGroup
		for range 20 {
			wg.Go(func() {
				send(t, s, http.MethodGet, "/api/v1/offsets/translate?topic=orders&offset=5")
			})
		}
		synctest.Wait()
		atOnce := translator.started.Load()
		close(translator.release)
		wg.Wait()
		require.EqualValues(t, maxScans, atOnce)
		require.EqualValues(t, 20, translator.started.Load())
	})
}
