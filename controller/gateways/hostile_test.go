package gateways

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// inBubble runs a test with a new leader, on a simulated clock.
func inBubble(t *testing.T, test func(*testing.T, *store, leader)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := &store{}
		test(t, s, lead(t, s, route.Forward))
	})
}

func (l leader) report(r clientswitch.Report) {
	l.t.Helper()
	require.NoError(l.t, l.Register(l.t.Context(), &r))
}

func (l leader) missing() (ids []string) {
	for _, item := range CheckMissing(l.View(), l.View().Generation) {
		ids = append(ids, item.Subject)
	}
	return ids
}

func TestOnlyASealedDirectiveRestoresTheState(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, _ *store, l leader) {
		for name, forge := range map[string]func(*clientswitch.Directive){
			"generation":  func(d *clientswitch.Directive) { d.Generation += 2 },
			"revision":    func(d *clientswitch.Directive) { d.Revision = math.MaxInt64 },
			"epoch shift": func(d *clientswitch.Directive) { d.Switch.EpochShift++ },
			"drained":     func(d *clientswitch.Directive) { d.Switch.Drained = !d.Switch.Drained },
			"offset":      func(d *clientswitch.Directive) { d.Switch.Topics["orders"].Offsets[0]++ },
			"topic":       func(d *clientswitch.Directive) { d.Switch.Topics["other"] = clientswitch.MovedTopic{} },
			"no switch":   func(d *clientswitch.Directive) { d.Switch = nil },
			"key":         func(d *clientswitch.Directive) { *d = *afterTwoSwitches(t, &store{secret: "guess"}).Restore },
		} {
			forged := afterTwoSwitches(t, &store{})
			forge(forged.Restore)
			l.report(*forged)
			require.Zero(t, l.View().Version, name)
			require.NoError(t, l.start("new", "new1"), name)
			require.Empty(t, checkConfigured(l.View(), false), name)
			require.Equal(t, []string{"g"}, l.missing(), name)
		}

		genuine := afterTwoSwitches(t, &store{})
		l.report(*genuine)
		restored := l.restoring().Restore
		require.Equal(t, genuine.Restore.Seal, restored.Seal)
		require.Equal(t, clientswitch.MovedTopic{Offsets: []route.Offset{5}}, restored.Switch.Topics["orders"], "no sequences")
	})
}

func TestSealedDirectiveThatCannotBeRestoredStopsNewGateways(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, _ *store, old leader) {
		require.NoError(t, old.hold("1"))
		holding := old.restoring()
		old.switchClients("1")
		for _, report := range []*clientswitch.Report{holding, old.restoring()} {
			l := lead(t, &store{}, route.Forward)
			l.report(*report)
			require.Zero(t, l.View().Version)
			require.Error(t, l.start("new", "new1"))
			require.True(t, checkConfigured(l.View(), false).Blocks(policyOf(Move{})))
			require.False(t, checkConfigured(l.View(), false).Blocks(policyOf(Move{}, status.GatewayMisconfigured)))
		}
	})
}

func TestOldSealDoesNotChangeAStateThatBeganLater(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, _ *store, l leader) {
		replayed := afterTwoSwitches(t, &store{})
		<-time.After(time.Second)
		l.confirm("new", "new1")
		<-time.After(restoreWindow + time.Second)
		l.report(*replayed)
		require.Zero(t, l.View().Version)
	})
}

func TestImpostorDoesNotEndARegistrationSilently(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, _ *store, l leader) {
		l.report(clientswitch.Report{ID: "stateful", Instance: "secret1", StateSecret: "secret2"})
		l.report(clientswitch.Report{ID: "stateless", Instance: "secret3", Survey: &clientswitch.Survey{
			Clients: []clientswitch.Client{{Members: []clientswitch.Member{{ID: "consumer-1-0123456789-secret"}}}},
		}})
		public, err := json.Marshal([]any{l.View().Record, l.View().List("")})
		require.NoError(t, err)
		require.NotContains(t, string(public), "secret")

		<-time.After(ResponseTimeout) // both are cut off from the API
		for instance, r := range l.View().Instances {
			l.report(clientswitch.Report{ID: r.ID, Instance: instance, StateSecret: r.State})
			l.report(clientswitch.Report{ID: r.ID, Instance: instance, StateSecret: r.State, Leaving: true})
		}
		require.Equal(t, []string{"stateful"}, l.unresponsive())
		require.Equal(t, []string{"stateless"}, l.missing())

		require.NoError(t, l.start("stateful", "impostor"))
		require.Len(t, l.View().List(""), 2)
		require.ErrorIs(t, l.Remove(t.Context(), "stateful"), route.ErrExists, "the ID is ambiguous")
		require.NoError(t, l.Remove(t.Context(), clientswitch.SecretHash("impostor")))

		l.report(clientswitch.Report{ID: "stateful", Instance: "restarted", StateSecret: "secret2"})
		l.report(clientswitch.Report{ID: "stateless", Instance: "secret3"})
		require.Empty(t, l.unresponsive())
		require.Empty(t, l.missing())
	})
}

func TestRemovedGatewayIsMissingUntilAnOperatorConfirms(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, _ *store, l leader) {
		l.confirm("lost", "lost1")
		l.confirm("g", "killed")
		<-time.After(ResponseTimeout)
		l.confirm("g", "g1")
		_, err := l.RemoveUnresponsive(t.Context())
		require.NoError(t, err)
		require.Equal(t, []string{"g", "lost"}, l.missing())
		l.switchClients("1")
		require.Equal(t, []string{"lost"}, l.missing())
		require.NoError(t, l.Remove(t.Context(), "lost"))
		require.Empty(t, l.missing())
	})
}

func TestFloodOfRegistrationsIsBounded(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, s *store, l leader) {
		list := &clientswitch.Survey{Clients: []clientswitch.Client{{ClientID: strings.Repeat("x", maxListBytes/maxInstances*2)}}}
		l.report(clientswitch.Report{ID: "real", Instance: "real1", Survey: list})
		var flood sync.WaitGroup
		for i := range maxInstances + 2*maxUnregistered {
			name := fmt.Sprintf("%0100d", i)
			fake := &clientswitch.Report{ID: name, Instance: name, StateSecret: name, Address: strings.Repeat("a", 260), Survey: list}
			flood.Go(func() { _ = l.Register(t.Context(), fake) })
		}
		flood.Wait()

		view := l.View()
		require.Len(t, view.Instances, maxInstances)
		require.EqualValues(t, 2, s.writes.Load())
		require.Less(t, encodedSize(view.Record), offsets.MaxDocumentBytes/2)
		require.LessOrEqual(t, len(view.contacts), maxInstances+maxUnregistered)
		require.Less(t, encodedSize(view.contacts), maxListBytes*11/10)
		require.NotEmpty(t, view.contacts[clientswitch.SecretHash("real1")].Survey.Clients)

		<-time.After(ResponseTimeout)
		l.confirm("real", "real1")
		require.NoError(t, l.start("new", "new1"))
		require.NoError(t, l.Remove(t.Context(), All))
		require.False(t, slices.ContainsFunc(l.View().IDs(), func(id string) bool { return id[0] == '0' }))
		require.Empty(t, l.missing())
	})
}

func TestFullListsOfClientsMakeNoGatewayUnresponsive(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, _ *store, l leader) {
		list := &clientswitch.Survey{
			ObservedSeconds: time.Hour.Seconds(),
			Clients:         []clientswitch.Client{{ClientID: strings.Repeat("x", maxListBytes/2)}},
		}
		for _, id := range []string{"first", "second"} {
			l.report(clientswitch.Report{ID: id, Instance: id, Survey: list, Confirmed: true, Members: make([]clientswitch.Member, 1)})
			<-time.After(time.Second)
		}

		view := l.View()
		view.anySurvey = true
		require.Empty(t, view.Unsurveyed())
		require.Equal(t, []string{"second"}, view.MayLackClients())
		require.True(t, checkListComplete(view).Has(status.ClientListIncomplete))
		require.True(t, view.contacts[clientswitch.SecretHash("second")].Confirmed)
	})
}

func TestReportedValuesAreLimited(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, _ *store, l leader) {
		for _, id := range []string{"", All, others, "--yes", "a\x1b[2J", "$(id)", strings.Repeat("a", 101)} {
			require.ErrorIs(t, l.start(id, "1"), route.ErrInvalid, id)
		}
		l.confirm("g", "g1")
		require.ErrorIs(t, l.start("other", "g1"), route.ErrInvalid)
		l.report(clientswitch.Report{ID: "g", Instance: "g1", HighestEpoch: math.MaxInt32})
		l.switchClients("1")
		require.Equal(t, clientswitch.NextEpochShift(0, maxLeaderEpoch), l.View().EpochShift)
	})
}

func TestOnlyTheLastPhaseExcludesALateGateway(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, _ *store, l leader) {
		l.confirm("late", "l1")
		for _, phase := range []clientswitch.Phase{clientswitch.HoldGroups, clientswitch.HoldTransactions, clientswitch.HoldAll} {
			require.Empty(t, l.View().Excluded)
			hold := clientswitch.Hold{Plan: "1", Phase: phase, MayExcludeLate: true}
			require.NoError(t, l.Hold(t.Context(), 0, hold, time.Now().Add(time.Hour)))
			l.confirm("g", "g1")

			view, needed, err := AwaitConfirmed(t.Context(), l.Registry, time.Minute)
			require.NoError(t, err)
			require.Empty(t, needed)
			require.Equal(t, phase == clientswitch.HoldAll, view.DirectiveAge() > clientswitch.ConfirmTimeout, phase)
		}
		require.Equal(t, []string{"late"}, l.View().Excluded)
	})
}

func TestCommitExcludesLateGatewaysOnlyIfAccepted(t *testing.T) {
	t.Parallel()
	for _, accepted := range []bool{false, true} {
		inBubble(t, func(t *testing.T, _ *store, l leader) {
			hold := clientswitch.Hold{Plan: "1", Phase: clientswitch.HoldAll, MayExcludeLate: accepted}
			require.NoError(t, l.Hold(t.Context(), 0, hold, time.Now().Add(time.Hour)))
			l.confirm("g", "g1")
			l.confirm("retracts", "r1")
			checked := l.View()
			l.report(clientswitch.Report{ID: "retracts", Instance: "r1", Applied: &checked.Version, Abandoned: true})
			l.confirm("added", "a1")
			require.Error(t, l.Commit(t.Context(), checked, nil), "they still have time")

			<-time.After(drainConfirmTime)
			require.Equal(t, accepted, l.Commit(t.Context(), checked, nil) == nil)
			if accepted {
				require.Equal(t, []string{"retracts", "added"}, l.View().Excluded)
			}
		})
	}
}
