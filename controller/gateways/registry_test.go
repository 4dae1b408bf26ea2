package gateways

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/storetest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestMain(m *testing.M) { testkit.Main(m) }

type store struct {
	storetest.Documents

	err    error // of every write
	secret string
	writes atomic.Int32
}

func (s *store) SwapDocument(ctx context.Context, name string, old, next []byte) error {
	if s.err != nil {
		return s.err
	}
	s.writes.Add(1)
	return s.Documents.SwapDocument(ctx, name, old, next)
}

// leader is the registry of one term.
type leader struct {
	*Registry

	t *testing.T
}

func lead(t *testing.T, s *store, direction route.Direction) leader {
	t.Helper()
	name := route.Route{Name: "r", Direction: direction}
	log := hclog.NewNullLogger()
	r := New(s, name, Deps{
		Log: log, Events: events.NewLog(name, "", 1000, log, prometheus.NewRegistry()),
		Secret: func() (string, error) { return s.secret, nil },
	})
	require.NoError(t, r.Load(t.Context()))
	return leader{r, t}
}

func (l leader) Register(ctx context.Context, report *clientswitch.Report) error {
	return l.registrar.register(ctx, "gateways", report, true)
}

func (l leader) unresponsive() []string {
	v := l.View()
	return v.where(func(c *contact) bool { return v.silent(c.Instance) })
}

// afterTwoSwitches returns the report with which a gateway restores generation 2.
func afterTwoSwitches(t *testing.T, s *store) *clientswitch.Report {
	t.Helper()
	l := lead(t, s, route.Forward)
	l.switchClients("1")
	l.switchClients("2")
	return l.restoring()
}

func (l leader) restoring() *clientswitch.Report {
	d := l.Poll(l.t.Context(), &clientswitch.Report{})
	return &clientswitch.Report{ID: "g", Instance: "g1", Applied: &d.Version, OnTarget: d.OnTarget, Restore: d}
}

func (l leader) start(id, instance string) error {
	return l.Register(l.t.Context(), &clientswitch.Report{ID: id, Instance: instance})
}

func (l leader) confirm(id, instance string) {
	v := l.View()
	report := &clientswitch.Report{ID: id, Instance: instance, Applied: &v.Version, OnTarget: v.OnTarget, Confirmed: v.Hold != nil}
	require.NoError(l.t, l.Register(l.t.Context(), report))
}

func (l leader) hold(plan string) error {
	return l.Hold(l.t.Context(), 0, clientswitch.Hold{Plan: plan, Phase: clientswitch.HoldAll}, time.Now().Add(time.Hour))
}

func (l leader) commit() error {
	return l.Commit(l.t.Context(), l.View(), &Switch{MirrorIDs: []int64{1}, Topics: map[string]clientswitch.MovedTopic{
		"orders": {Offsets: []route.Offset{5}, Sequences: []clientswitch.Sequence{{Last: 3}}},
	}})
}

func TestTwoLeadersAgreeOnTheResultOfAHold(t *testing.T) {
	t.Parallel()
	s := &store{}
	deposed, current := lead(t, s, route.Forward), lead(t, s, route.Forward)
	require.NoError(t, current.hold("1"))
	require.NoError(t, deposed.Abort(t.Context(), 0, Abort{Plan: "1"}))
	require.Error(t, current.commit())
	require.Error(t, current.hold("1"))

	require.NoError(t, current.hold("2"))
	require.NoError(t, deposed.start("g", "g1"))
	require.NotNil(t, deposed.Poll(t.Context(), &clientswitch.Report{}).Hold)
	require.Error(t, current.commit(), "the new gateway has not confirmed")
	current.confirm("g", "g1")
	require.NoError(t, current.commit())
	require.ErrorIs(t, deposed.Abort(t.Context(), 0, Abort{Plan: "2"}), ErrCommitted)

	require.NoError(t, current.Move(t.Context(), current.View(), nil))
	require.Error(t, deposed.Move(t.Context(), deposed.View(), nil))
	require.Error(t, deposed.hold("2"))
	require.True(t, deposed.View().OnTarget)
}

func TestInterruptedHandOverHasNoOwner(t *testing.T) {
	t.Parallel()
	a, b := &store{err: offsets.ErrUnavailable}, &store{}
	forward, reverse := lead(t, b, route.Forward), lead(t, a, route.Reverse)
	deposed := lead(t, b, route.Forward)
	require.NoError(t, forward.hold("1"))
	forward.confirm("g", "g1")
	require.NoError(t, forward.commit())
	require.NoError(t, forward.Move(t.Context(), forward.View(), nil))
	require.Error(t, forward.HandOver(t.Context(), reverse.Registry, (*View).Moved))
	require.ErrorIs(t, deposed.start("h", "h1"), ErrNotOwned)
	require.ErrorIs(t, reverse.start("h", "h1"), ErrNotOwned)

	a.err = nil
	stale := lead(t, a, route.Reverse)
	require.NoError(t, lead(t, b, route.Forward).HandOver(t.Context(), reverse.Registry, (*View).Moved))
	require.NoError(t, reverse.start("h", "h1"))
	require.NoError(t, forward.HandOver(t.Context(), stale.Registry, (*View).Moved))
	v := lead(t, a, route.Reverse).View()
	require.Equal(t, []string{"g", "h"}, v.IDs())
	require.Equal(t, forward.View().Switch, v.Switch)
}

// switchClients moves the gateway g to the other cluster.
func (l leader) switchClients(plan string) {
	ctx := l.t.Context()
	hold := clientswitch.Hold{Plan: plan, Phase: clientswitch.HoldAll}
	require.NoError(l.t, l.Hold(ctx, l.View().Generation, hold, time.Now().Add(time.Hour)))
	l.confirm("g", "g1")
	require.NoError(l.t, l.commit())
	require.NoError(l.t, l.Move(ctx, l.View(), nil))
}

// handedOver returns both directions after a promote and a failback. The forward direction has its state in b.
func handedOver(t *testing.T, b *store) (forward, reverse leader) {
	t.Helper()
	forward = lead(t, b, route.Forward)
	reverse = lead(t, &store{}, route.Reverse)
	forward.switchClients("1")
	require.NoError(t, forward.HandOver(t.Context(), reverse.Registry, (*View).Moved))
	return forward, reverse
}

func TestReclaimedGatewaysCanBeHandedOverAgain(t *testing.T) {
	t.Parallel()
	forward, reverse := handedOver(t, &store{})
	require.NoError(t, forward.Reclaim(t.Context()))
	require.True(t, forward.View().Owned())

	require.NoError(t, forward.HandOver(t.Context(), reverse.Registry, (*View).Moved))
	require.False(t, forward.View().Owned())
	require.True(t, reverse.View().Owned())
}

func TestOnlyARestartReplacesASilentInstance(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &store{}
		l := lead(t, s, route.Forward)
		for range 2 {
			l.confirm("restarted", "r1")
			l.confirm("twin", "t1")
			l.confirm("twin", "t2")
			<-time.After(ResponseTimeout)
		}
		l = lead(t, s, route.Forward) // the next leader has not seen the twins run together
		<-time.After(ResponseTimeout)
		l.confirm("restarted", "r2")
		l.confirm("twin", "t2")
		require.Equal(t, []string{"twin"}, l.unresponsive())
		require.NoError(t, l.Remove(t.Context(), clientswitch.SecretHash("t1")))
		require.NoError(t, l.Remove(t.Context(), "twin"))

		require.NoError(t, l.Register(t.Context(), &clientswitch.Report{ID: "restarted", Instance: "r2", Number: 2, Leaving: true}))
		l.confirm("restarted", "r2") // a late report
		require.Empty(t, l.View().IDs())
	})
}

func TestHandOverChangesNoPublishedView(t *testing.T) {
	t.Parallel()
	a, b := &store{err: offsets.ErrUnavailable}, &store{}
	forward, reverse := lead(t, b, route.Forward), lead(t, a, route.Reverse)
	require.NoError(t, forward.hold("1"))
	forward.confirm("g", "g1")
	require.NoError(t, forward.commit())
	require.NoError(t, forward.Move(t.Context(), forward.View(), nil))
	require.Error(t, forward.HandOver(t.Context(), reverse.Registry, (*View).Moved))
	resumed := &clientswitch.Report{ID: "g", Instance: "g1", Applied: &forward.View().Version, OnTarget: true}
	require.ErrorIs(t, forward.Register(t.Context(), resumed), ErrNotOwned)

	a.err = nil
	require.NoError(t, forward.HandOver(t.Context(), reverse.Registry, (*View).Moved))
	require.False(t, reverse.View().Instances[clientswitch.SecretHash("g1")].Held)
	require.True(t, forward.View().Instances[clientswitch.SecretHash("g1")].Held, "other goroutines read this view without a lock")
}

type noCutovers struct{ Cutovers }

func (noCutovers) WithoutGateways() string { return "" }

func (noCutovers) LostPromotions(context.Context, bool) ([]string, error) { return nil, nil }

type emptyRoute struct{ offsets.RouteStore }

func (emptyRoute) Route(context.Context) (offsets.Route, error) { return offsets.Route{}, nil }

func TestNewGatewayDoesNotServeGenerationZeroAfterStateLoss(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := lead(t, &store{}, route.Forward)
		direction := &Direction{Registry: l.Registry, Store: emptyRoute{}, Cutovers: noCutovers{}, Starting: &backoff.Mutex{}}
		first := make(chan *clientswitch.Directive, 1)
		go func() {
			defer close(first)
			report := &clientswitch.Report{ID: "new", Instance: "new1"}
			if direction.register(t.Context(), "", report) == nil {
				first <- l.Poll(t.Context(), report)
			}
		}()
		synctest.Wait()

		running := afterTwoSwitches(t, &store{})
		require.NoError(t, direction.register(t.Context(), "", running))
		directive := <-first
		require.NotNil(t, directive)
		require.EqualValues(t, 2, directive.Generation)
	})
}

func TestClientsOutliveTheRestartOfTheirGatewayDuringAnOutage(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, _ *store, l leader) {
		clients := []clientswitch.Client{{ClientID: "shop", Produces: []string{"orders"}}}
		l.report(clientswitch.Report{ID: "g", Instance: "g1", Survey: &clientswitch.Survey{Clients: clients}})

		for range 3 { // the contact of the first instance expires
			<-time.After(clientswitch.ClientMemory)
			l.report(clientswitch.Report{ID: "g", Instance: "g2", Survey: &clientswitch.Survey{Outage: true}})
			require.Len(t, l.View().Clients(), 1)
		}

		l.report(clientswitch.Report{ID: "g", Instance: "g2", Survey: &clientswitch.Survey{}})
		require.Empty(t, l.View().Clients())
	})
}
