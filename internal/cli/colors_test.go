package cli

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/status"
)

func TestCellColorFollowsMostSevereState(t *testing.T) {
	t.Parallel()
	paint := table{colors: true}
	for cell, color := range map[string]string{
		"mirroring": green, "3 mirroring, 1 halted": red, "degraded: it is halted": red, "1 halted, 2 degraded": red, "2 degraded, 1 mirroring": yellow, "paused": defaultColor,
		"STATE": defaultColor, strings.Repeat("mirroring ", 10): green,
	} {
		colorize := paint.colorize(cell)
		require.True(t, strings.HasPrefix(colorize, "\x1b["+color+"m"), cell)
		require.True(t, strings.HasSuffix(colorize, "\x1b[0m"), cell)
		require.Equal(t, cell, (&table{}).colorize(cell), "no terminal, no colour")
	}
}

// With the escape sequences removed, the colored table must equal the plain table.
func TestColorsKeepColumnsAligned(t *testing.T) {
	t.Parallel()
	parts := []status.Partition{
		{Topic: "orders", State: status.StateMirroring, LagRecords: -1, RecoveryPointSeconds: -1, Reason: "none"}, {Topic: strings.Repeat("long-", 20), State: status.StateHalted, Reason: "MESSAGE_TOO_LARGE"},
	}
	show := func(colors bool) string {
		var out bytes.Buffer
		tab := newTable(&out)
		tab.colors = colors
		partitionRows(tab, withRoute(routed[status.Partition]{route: "default"}, parts))
		require.NoError(t, tab.flush())
		return out.String()
	}
	coloured := show(true)
	require.Regexp(t, `0 +unknown +unknown +0/s`, coloured, "an unknown lag and recovery point are not shown as 0")
	require.Contains(t, coloured, "\x1b[31mhalted\x1b[0m")
	signs := strings.NewReplacer("\x1b[31m", "", "\x1b[32m", "", "\x1b[39m", "", "\x1b[0m", "")
	require.Equal(t, show(false), signs.Replace(coloured))
}
