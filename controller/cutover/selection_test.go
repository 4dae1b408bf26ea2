package cutover

import (
	"context"
	"maps"
	"regexp"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestNoRemedySelectsMoreTopicsThanTheRequest(t *testing.T) {
	t.Parallel()
	command := regexp.MustCompile("`causeway (promote|fail|cutovers|gaps)[^`]*`")
	texts := planData{Route: "r", Patterns: []string{"x"}}.Context()
	for _, entry := range status.Catalogue() {
		for _, in := range append(slices.Collect(maps.Keys(entry.In)), status.InCutover) {
			var found finding.Set
			found.AddTopic(finding.Of(entry.Code), "x", "")
			texts.Procedures = []status.Procedure{in}
			for _, line := range command.FindAllString(found.List(texts, finding.Refuses, finding.Fails)[0].Remedy, -1) {
				require.Regexp(t, ` (list|describe|cancel|--topics '?x)\b`, line, entry.Code)
			}
		}
	}
}

func TestRefusalsAfterAReversal(t *testing.T) {
	t.Parallel()
	p := newPair(t, newCluster(t, 5, 1), newCluster(t, 3, 1))
	p.run(Options{Kind: Promote})
	p.run(Options{Kind: Failback})
	ctx, cancel := context.WithCancel(t.Context())
	defer p.start(ctx).Wait()
	defer cancel()

	refusal := func(in *fakeRoute, kind Kind) finding.Finding {
		_, err := in.manager.Start(ctx, Request{Kind: kind})
		var refused *finding.RefusedError
		require.ErrorAs(t, err, &refused)
		return refused.Blockers[0]
	}
	require.Equal(t, status.DestinationRequired, refusal(p.reverse, Promote).Code)
	require.Equal(t, status.DestinationRequired, refusal(p.reverse, Failover).Code)
	for _, in := range []*fakeRoute{p.forward, p.reverse} {
		for _, kind := range []Kind{Undo, Retire} {
			if in == p.forward && kind == Retire { // it gives up the standby
				continue
			}
			blocker := refusal(in, kind)
			require.Equal(t, status.NotPromoted, blocker.Code)
			require.NotContains(t, blocker.Remedy, "--to")
		}
	}
}

func TestPromoteWithReverseCanBeRepeatedDuringItsLastStep(t *testing.T) {
	t.Parallel()
	p := newPair(t, newCluster(t, 5, 1), newCluster(t, 3, 1))
	ctx, cancel := context.WithCancel(t.Context())
	stalled, resume := context.WithCancel(ctx)
	defer resume()
	p.reverse.wrote = func() {
		if p.reverse.assigned.Load() {
			<-stalled.Done()
		}
	}
	defer p.start(ctx).Wait()
	defer cancel()

	req := Request{Kind: Promote, Reverse: true}
	first, err := p.forward.manager.Start(ctx, req)
	require.NoError(t, err)
	testkit.AwaitTrue(t, p.reverse.assigned.Load)

	req.Accept = status.Accepted{status.RiskClientsLeftBehind}
	repeat := func() (finished bool) {
		again, err := p.forward.manager.Start(ctx, req)
		require.NoError(t, err)
		require.Equal(t, first.ID, again.ID)
		return again.State.Finished()
	}
	require.False(t, repeat())
	resume()
	testkit.AwaitTrue(t, repeat) // the plan can finish after package destination has chosen this direction
}

func TestRepeatedFailoverWarnsOfTheTopicsThatItOmitsNow(t *testing.T) {
	t.Parallel()
	p := newPair(t, newCluster(t, 5, 1), newCluster(t, 3, 1))
	for _, name := range []string{"x", "y"} {
		report, _ := p.lead(Request{
			Kind: Failover, Accept: status.Accepted{status.RiskSourceReachable},
			Omitted: map[string]string{name: "unknown"},
		})
		omitted := slices.DeleteFunc(slices.Clone(report.Warnings), func(f finding.Finding) bool {
			return f.Code != status.TopicsOmitted
		})
		require.Len(t, omitted, 1)
		require.Equal(t, []string{name}, omitted[0].Subjects)
	}
}

func TestPlanDoesNotReportItsOwnTopicAsOmitted(t *testing.T) {
	t.Parallel()
	p := newPair(t, newCluster(t, 5, 1), newCluster(t, 3, 1))

	report, _ := p.lead(Request{Kind: Promote, Omitted: map[string]string{"orders": "not discovered"}})

	require.Equal(t, []string{"orders"}, report.Topics)
	for _, warning := range report.Warnings {
		require.NotEqual(t, status.TopicsOmitted, warning.Code)
	}
}

// The directions have separate elections, so they can have different leaders for a moment.
func TestRepeatedFailbackIsRetriableUntilOneProcessLeadsBothDirections(t *testing.T) {
	t.Parallel()
	p := newPair(t, newCluster(t, 5, 1), newCluster(t, 3, 1))
	p.run(Options{Kind: Promote})
	p.run(Options{Kind: Failback})

	var leading sync.WaitGroup
	t.Cleanup(leading.Wait)
	run := p.forward.manager.Lead(t.Context())
	leading.Go(func() { _ = run(t.Context()) })
	_, err := p.forward.manager.leading(t.Context())
	require.NoError(t, err)

	for _, rebuilds := range []bool{false, true} {
		_, err = p.forward.manager.Start(t.Context(), Request{Kind: Failback, Rebuild: rebuilds})
		require.ErrorIs(t, err, route.ErrNotLeader)
	}
}
