package cutover

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// parseSnapshot reads a value of topicstate.Patterns, followed by one word for each topic.
func parseSnapshot(way route.Direction, text string) *snapshot {
	records := map[string]*topicstate.Promotion{
		"unsettled":       {},
		"failed-back":     {Failback: "earlier"},
		"retired":         {Retired: time.Now()},
		"standby-retired": {Failback: "earlier", Retired: time.Now()},
	}
	words := strings.Fields(text)
	parsed := &snapshot{
		State:         &topicstate.State{Patterns: topicstate.Patterns(words[0]), Promoted: map[string]*topicstate.Promotion{}},
		direction:     way,
		mirrored:      map[string]observe.Topic{},
		mirroredKnown: true,
	}
	for _, word := range words[1:] {
		if word == "mirrored" {
			parsed.mirrored[word] = observe.Topic{}
		} else {
			parsed.Promoted[word] = records[word]
		}
	}
	return parsed
}

func TestNextDiscoverer(t *testing.T) {
	t.Parallel()
	for _, row := range []struct{ name, forward, reverse, want string }{
		{"topics in both directions", "here mirrored", "opposite mirrored", ""},
		{"the last forward topic was removed", "here", "opposite mirrored", ""},
		{"the last reverse topic was removed", "opposite mirrored failed-back", "here", ""},
		{"the reverse state was lost", "opposite mirrored failed-back", "opposite", ""},
		{"a topic is still promoted", "promoted unsettled mirrored", "opposite mirrored", ""},
		{"all topics are retired", "promoted retired", "opposite", ""},
		{"the last promoted topic is retired", "promoted retired", "opposite mirrored", "reverse"},
		{"the same in the reverse direction", "opposite mirrored", "promoted retired", "forward"},
		{"a topic has returned", "promoted retired mirrored", "opposite mirrored", "forward"},
		{"a failback has ended early", "promoted failed-back", "opposite mirrored", "reverse"},
		{"an undo has ended early", "promoted mirrored", "opposite", "forward"},
		{"the last reverse topic is retired", "opposite mirrored standby-retired failed-back", "here", "forward"},
		{"that handover was interrupted", "opposite mirrored standby-retired", "opposite", "forward"},
		{"the forward state was lost", "here mirrored", "promoted failed-back mirrored", "forward"},
	} {
		both := directions{
			own:            parseSnapshot(route.Forward, row.forward),
			opposite:       parseSnapshot(route.Reverse, row.reverse),
			oppositeExists: true,
		}
		got := ""
		if next, due := both.nextDiscoverer(false); due {
			got = next.String()
		}
		require.Equal(t, row.want, got, row.name)
	}
}

func TestHandoverOfDiscoveryDoesNotDelayAFailover(t *testing.T) {
	t.Parallel()
	p := newPair(t, newCluster(t, 5, 1), newCluster(t, 3, 1))
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	var sourceHangs, stalled atomic.Bool
	p.reverse.wrote = func() {
		if sourceHangs.Load() {
			stalled.Store(true)
			<-ctx.Done()
		}
	}
	defer p.start(ctx).Wait()
	defer stop()
	forward, err := p.forward.manager.leading(ctx)
	require.NoError(t, err)

	reverse := p.reverse.manager.loaded()
	require.NoError(t, reverse.env.promotions.Put(ctx, topicstate.Change{Patterns: topicstate.PatternsHere}))
	sourceHangs.Store(true)
	retired := parseSnapshot(route.Forward, "opposite standby-retired")
	require.NoError(t, forward.env.promotions.Put(ctx, topicstate.Change(*retired.State)))
	backoff.Wake(forward.planEnded)
	testkit.AwaitTrue(t, stalled.Load)

	_, err = p.forward.manager.Start(ctx, Request{
		Options: Options{Kind: Failover, Accept: []status.Code{status.SourceReachable}},
		Topics:  []string{"orders"},
	})
	require.NoError(t, err)
}
