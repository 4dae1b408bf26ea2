package plan

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/storetest"
)

// release has the steps of one version of the program. The name of a step that commits ends with an exclamation mark.
type release interface{ steps() string }

type (
	original struct{}
	extended struct{}
)

func (original) steps() string { return "a b c!" }
func (extended) steps() string { return "first a b inserted c!" }

// visits records the attempts whose results were stored.
type visits[R release] struct{ Log, Appendix string }

func (visits[R]) Steps() (steps []Step) {
	var version R
	for name := range strings.FieldsSeq(version.steps()) {
		steps = append(steps, Step{Name: name, Commits: strings.HasSuffix(name, "!"), IfStopped: "stopped at " + name})
	}
	return steps
}

func (visits[R]) Context() finding.Context { return finding.Context{} }
func (v visits[R]) Clone() visits[R]       { return v }
func (v visits[R]) Summarized() visits[R]  { return v }
func (v visits[R]) Brief() visits[R]       { return visits[R]{Log: v.Log} }

func (v visits[R]) SameAppendix(other visits[R]) bool { return v.Appendix == other.Appendix }

func (v visits[R]) WithAppendix(from visits[R]) visits[R] {
	v.Appendix = from.Appendix
	return v
}

// scripted is a driver whose steps have fixed findings.
type scripted[R release] map[string]finding.Set

func (s scripted[R]) Begin(*Plan[visits[R]]) Execution[visits[R]]         { return s }
func (scripted[R]) Ending(_ context.Context, _, _ *Plan[visits[R]]) error { return nil }
func (scripted[R]) Storing(context.Context, *Plan[visits[R]])             {}
func (scripted[R]) Urgent() bool                                          { return false }
func (scripted[R]) Close()                                                {}

func (s scripted[R]) Try(_ context.Context, attempt *Attempt[visits[R]]) Result {
	attempt.Plan.Data.Log += attempt.Step.Name + " "
	return Result{Findings: s[attempt.Step.Name], Context: finding.Context{Policy: finding.Policy{Procedure: status.InPromote}}}
}

func ofOrders(effect finding.Effect) (found finding.Set) {
	inPromote := map[finding.Effect]status.Code{
		finding.Warns: status.ConfigDiffers, finding.Delays: status.PartitionPadding, finding.Waits: status.Lagging,
		finding.Fails: status.LogTruncated,
	}
	found.AddTopic(finding.Of(inPromote[effect]), "orders", "")
	return found
}

// lead runs a leader for some time. It starts a plan with a timeout of a minute, unless one is stored.
func lead[R release](t *testing.T, documents offsets.DocumentStore, script scripted[R], duration time.Duration) (*Engine[visits[R]], *Plan[visits[R]]) {
	t.Helper()
	store := NewStore[visits[R]](documents, hclog.NewNullLogger(), func() bool { return true })
	require.NoError(t, store.Load(t.Context()))
	engine := NewEngine(time.Second, hclog.NewNullLogger(), store, script)
	if len(store.List().All()) == 0 {
		require.NoError(t, engine.Start(t.Context(), New(visits[R]{}, []string{"bills", "orders"}), "test", time.Minute))
	}
	ctx, cancel := context.WithTimeout(t.Context(), duration)
	defer cancel()
	require.ErrorIs(t, engine.Run(ctx), context.DeadlineExceeded)
	return engine, store.List().All()[0]
}

func TestStoredPlanContinuesAtItsStepAfterStepsWereInserted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		documents := &storetest.Documents{}
		lead(t, documents, scripted[original]{"b": ofOrders(finding.Waits)}, time.Second)
		_, result := lead(t, documents, scripted[extended]{}, time.Second)
		require.Equal(t, planstate.Done, result.State)
		require.Equal(t, "a b inserted c! ", result.Data.Log)
		require.Len(t, result.Steps, 4, "a step that has not run must not be shown as done")
	})
}

func TestPlanWithAnUnknownStepIsNotRunAndCanBeCanceled(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for _, at := range []string{"b", "inserted"} {
			documents := &storetest.Documents{}
			_, before := lead(t, documents, scripted[extended]{at: ofOrders(finding.Waits)}, time.Second)
			engine, result := lead(t, documents, scripted[original]{}, time.Hour)
			require.Equal(t, planstate.Running, result.State)
			require.Equal(t, before.Progress, result.Progress)
			require.Contains(t, result.Reason, `"inserted"`)

			result, err := engine.Cancel(t.Context(), result.ID, "test")
			require.NoError(t, err)
			require.Equal(t, planstate.Canceled, result.State)
		}
	})
}

func TestEffectsOfFindings(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for _, row := range []struct {
			step      string
			effect    finding.Effect
			state     planstate.State
			remaining []string
		}{
			{"b", finding.Warns, planstate.Done, []string{}},
			{"b", finding.Delays, planstate.TimedOut, []string{"orders"}},
			{"b", finding.Waits, planstate.TimedOut, []string{"bills", "orders"}},
			{"b", finding.Fails, planstate.Failed, []string{"bills", "orders"}},
			{"c!", finding.Fails, planstate.Running, []string{"bills", "orders"}},
		} {
			engine, result := lead(t, &storetest.Documents{}, scripted[original]{row.step: ofOrders(row.effect)}, 2*time.Minute)
			require.Equal(t, row.state, result.State, row)
			require.Equal(t, row.remaining, result.Remaining, row)
			endedEarly := row.state == planstate.TimedOut || row.state == planstate.Failed
			require.Equal(t, endedEarly, strings.HasSuffix(result.Reason, "stopped at b"), row)
			_, err := engine.Cancel(t.Context(), result.ID, "test")
			require.Equal(t, !endedEarly, errors.Is(err, ErrCommitted), row)
		}
	})
}
