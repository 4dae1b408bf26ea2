package cutover

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// useTokens configures an operator token, which the API clients of the processes send, and one for each other
// role. Each token and its file have the name of the role.
func (w *world) useTokens() {
	w.t.Helper()
	dir := w.directory()
	for _, token := range []string{"operator", "viewer", "gateway"} {
		require.NoError(w.t, os.WriteFile(filepath.Join(dir, token), []byte(token), 0o600))
	}
	w.token = "operator"
	w.server = "auth: {token_file: $DIR/operator, tokens: [{name: ui, role: viewer, token_file: $DIR/viewer}, " +
		"{name: edge, role: gateway, token_file: $DIR/gateway}]}"
}

// floodWithReads repeats every request that makes the leader do I/O for a reader, until the test ends.
func (p *process) floodWithReads(token string) {
	reader := client.New(client.Config{URL: p.base, Token: func() (string, error) { return token, nil }}, hclog.NewNullLogger())
	ctx, cancel := context.WithCancel(p.ctx())
	var running sync.WaitGroup
	p.t.Cleanup(reader.Close)
	p.t.Cleanup(running.Wait)
	p.t.Cleanup(cancel)
	repeat := func(send func()) {
		for range 2 {
			running.Go(func() {
				for backoff.Sleep(ctx, 20*time.Millisecond) {
					send()
				}
			})
		}
	}

	for _, kind := range []cutover.Kind{cutover.Promote, cutover.Failover} {
		repeat(func() {
			_, _ = reader.StartCutover(ctx, cutover.Request{Kind: kind, DryRun: true})
		})
	}
	for _, path := range []string{
		"readiness", "gaps", "wait", "placement?discover=true", "sync/plan", "backup", "offsets/translate?group=" + group,
	} {
		repeat(func() { _ = reader.Get(ctx, "/api/v1/"+path, nil, nil) })
	}
}

func TestReadersDoNotDelayACutover(t *testing.T) {
	for _, kind := range []cutover.Kind{cutover.Promote, cutover.Failover} {
		t.Run(string(kind), func(t *testing.T) {
			simulation.Test(t, func(t *testing.T) {
				usual := timeOfCutover(t, kind)
				flooded := timeOfCutover(t, kind, "viewer", "")
				t.Log("the cutover took", flooded, "instead of", usual)
				require.LessOrEqual(t, flooded, usual+usual/2)
			})
		})
	}
}

// timeOfCutover moves the clients of a gateway while the holders of some tokens flood the API.
func timeOfCutover(t *testing.T, kind cutover.Kind, tokens ...string) time.Duration {
	w := newSimulatedWorld(t).withSites()
	w.useTokens()
	m, g := w.withGateway()
	w.a.consume("orders", 2)
	testkit.Sleep(t.Context(), time.Second)
	if kind == cutover.Failover {
		w.bed.Network.Set("a", "*", simulation.Hanging)
	}
	for _, token := range tokens {
		m.floodWithReads(token)
	}
	testkit.Sleep(t.Context(), time.Second)

	began := time.Now()
	plan, err := m.StartCutover(m.ctx(), cutover.Request{Kind: kind})
	require.NoError(t, err)
	m.requireDone(plan)
	g.forwardsTo("b", 1)
	return time.Since(began)
}
