package cli

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/status"
)

func TestTablesFitTheTerminal(t *testing.T) {
	t.Parallel()
	name := strings.Repeat("long.", 20)
	for _, width := range []int{80, 120, 200, 400} {
		var out bytes.Buffer
		tab := &table{w: &out, width: width, colors: true, oneRoute: true}
		partitionRows(tab, withRoute(routed[status.Partition]{}, []status.Partition{{Topic: name, Partition: 7, TargetTopic: name, State: status.StateMirroring, LagRecords: 1234567}}))
		require.NoError(t, tab.flush())
		text := out.String()
		for line := range strings.SplitSeq(text, "\n") {
			require.LessOrEqual(t, len([]rune(line))-colorOverhead, width, text)
		}
		require.Regexp(t, `long\.-7 .* 1,234,567 `, text)
		require.Equal(t, width == 400, strings.Contains(text, name), text)
		require.Equal(t, width >= 200, strings.Contains(text, "PATH"), text)
	}
}

func TestMultiLineErrorIsOneRow(t *testing.T) {
	t.Parallel()
	var screen bytes.Buffer
	table := newTable(&screen)
	table.row("state", "degraded: broker 1: refused\nbroker 2: refused")
	require.NoError(t, table.flush())
	require.Equal(t, "state  degraded: broker 1: refused; broker 2: refused\n", screen.String())
}
