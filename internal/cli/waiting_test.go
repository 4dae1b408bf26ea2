package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
)

func TestWaitLineIsRepeatedRarelyInAPipe(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	began := time.Now()
	line := newWaitLine(&out, began)
	for elapsed := time.Duration(0); elapsed < time.Minute; elapsed += cutoverPoll {
		cause := "first"
		if elapsed >= 20*time.Second {
			cause = "second"
		}
		line.show(cause, began.Add(time.Minute), began.Add(elapsed))
	}
	line.clear()
	require.Equal(t, "first (57s left)\nsecond (27s left)\n", out.String())
}

func TestWaitLineIsRedrawnOnATerminal(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	began := time.Now()
	line := newWaitLine(&out, began)
	line.screen.terminal = true
	for _, elapsed := range []time.Duration{0, 0, time.Second} {
		line.show("waiting", began.Add(time.Minute), began.Add(elapsed))
	}
	line.clear()
	require.Equal(t, clearLine+"waiting (1m0s left)"+clearLine+"waiting (59s left)"+clearLine, out.String())
}

func TestOutputStaysShortWithManyRoutes(t *testing.T) {
	t.Parallel()
	var routes []routeSummary
	for i := range 200 {
		routes = append(routes, routeSummary{lines: make([]string, 12), brief: fmt.Sprint("route ", i)})
	}
	var out strings.Builder
	rows := newTable(&out)
	routeSummaryRows(rows, routes)
	require.NoError(t, rows.flush())
	require.LessOrEqual(t, strings.Count(out.String(), "\n"), 60)
	require.Contains(t, out.String(), "182 more routes")
}

func TestLongPromoteSaysOnceThatTheClientsMayStart(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	began := time.Now()
	progress := planProgress{waitLine: newWaitLine(&out, began)}
	plan := &cutover.Plan{State: planstate.Running, StartClients: "start now"}

	progress.update(plan, began)
	require.Empty(t, out.String(), "the result of a short promote has the same advice")
	progress.update(plan, began.Add(briefWait))
	progress.update(plan, began.Add(2*briefWait))
	require.Equal(t, 1, strings.Count(out.String(), plan.StartClients))
}
