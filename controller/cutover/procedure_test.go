package cutover

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Stored plans refer to these names. A step may be inserted, but none may be renamed or removed after a release.
func TestStepsOfTheProcedures(t *testing.T) {
	t.Parallel()
	for used, want := range map[*procedure]string{
		outlines.promote():                     "drain groups stop! record! release!",
		outlines.promoteAndReverse():           "prepare drain groups stop! record! release! offsets start!",
		outlines.failover():                    "drain groups stop! record! release!",
		outlines.failback():                    "prepare check delete offsets start!",
		outlines.rebuild():                     "check delete offsets start",
		outlines.undo():                        "offsets start!",
		outlines.undoAndDiscard():              "offsets start! rebuild-delete rebuild-offsets rebuild-start",
		outlines.retire():                      "retire!",
		outlines.promoteWithSwitch():           "ready handoff drain stop! record! release! switch!",
		outlines.promoteAndReverseWithSwitch(): "prepare ready handoff drain stop! record! release! switch! offsets start!",
		outlines.failoverWithSwitch():          "drain groups hold stop! record! release! switch!",
	} {
		missing := strings.Fields(want) // an exclamation mark means that the step commits
		seen := map[string]bool{}
		committed := false
		for _, s := range used.Steps {
			require.False(t, seen[s.Name], "%s: two steps have the name %s", want, s.Name)
			seen[s.Name] = true
			committed = committed || s.Commits
			require.Equal(t, !s.Commits || s.CancelWhenOverdue, s.IfStopped != "", "%s: IfStopped of %s", want, s.Name)
			require.Equal(t, used.AfterCommit != nil && !committed, s.BeforeSwitch, "%s: BeforeSwitch of %s", want, s.Name)
			if len(missing) > 0 && strings.TrimSuffix(missing[0], "!") == s.Name {
				require.Equal(t, strings.HasSuffix(missing[0], "!"), s.Commits, "%s: %s", want, s.Name)
				missing = missing[1:]
			}
		}
		require.Empty(t, missing, want)
	}
}

// Each variant lists its steps itself, so a step that is added to a procedure can be forgotten in a variant.
func TestVariantsHaveTheStepsOfTheirProcedure(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		base, variant *procedure
		merged        string // the steps of base whose work the variant does in another step, or never does
	}{
		"reverse":                {base: outlines.promote(), variant: outlines.promoteAndReverse()},
		"reverse of a switch":    {base: outlines.promoteWithSwitch(), variant: outlines.promoteAndReverseWithSwitch()},
		"failback in a reverse":  {base: outlines.failback(), variant: outlines.promoteAndReverse(), merged: "check delete"},
		"promote with a switch":  {base: outlines.promote(), variant: outlines.promote().WithGateways(), merged: "groups"},
		"reverse with a switch":  {base: outlines.promoteAndReverse(), variant: outlines.promoteAndReverse().WithGateways(), merged: "groups"},
		"failover with a switch": {base: outlines.failover(), variant: outlines.failover().WithGateways()},
	} {
		var want, shared []string
		for _, s := range row.base.Steps {
			if !slices.Contains(strings.Fields(row.merged), s.Name) {
				want = append(want, s.Name)
			}
		}
		for _, s := range row.variant.Steps {
			if row.base.step(s.Name).Name != "" {
				shared = append(shared, s.Name)
			}
		}
		require.Equal(t, want, shared, "%s: the variant must have the steps of its procedure, in the same order", name)
	}
}
