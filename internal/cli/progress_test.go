package cli

import (
	"bytes"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/status"
)

func TestProgressLine(t *testing.T) {
	t.Parallel()
	var p progress
	now := time.Unix(1000, 0)
	other := int64(-1)
	at := func(lag int64, state string) string {
		now = now.Add(time.Second)
		return p.line(api.Snapshot{State: status.StateMirroring, Partitions: []status.Partition{
			{State: state, LagRecords: lag, RecordsPerSecond: 20_000, BytesPerSecond: 5.4e6}, {State: status.StateMirroring, LagRecords: other},
		}}, now)
	}
	require.Equal(t, "mirroring  2 partitions  lag 100,000  20.0k records/s  5.40 MB/s  not catching up", at(100_000, status.StateMirroring))
	for lag := int64(99_000); lag > 60_000; lag -= 1000 {
		at(lag, status.StateMirroring)
	}
	require.Regexp(t, `caught up in (59|1m)`, at(60_000, status.StateMirroring))
	require.Contains(t, at(0, status.StateMirroring), "lag unknown for 1 partition")
	require.NotContains(t, at(0, status.StateHalted), "caught up")
	other = 0
	require.Contains(t, at(0, status.StateMirroring), "caught up")
	require.Contains(t, at(10, status.StateHalted), "1 halted")
	p = progress{}
	at(77, status.StateMirroring)
	require.Contains(t, at(77, status.StateMirroring), "  caught up", "records in flight do not count as lag")
	at(20_001, status.StateMirroring)
	require.Contains(t, at(20_001, status.StateMirroring), "  not catching up")
}

func TestProgressMakesNoEstimateForUnknownLag(t *testing.T) {
	t.Parallel()
	var p progress
	now := time.Unix(1000, 0)
	starting := p.line(api.Snapshot{State: status.StateStarting, Reason: "source: unreachable"}, now)
	require.Equal(t, "starting  0 partitions  lag unknown  0 records/s  0 B/s  (source: unreachable)", starting)
	require.Contains(t, p.line(api.Snapshot{State: status.StateMirroring}, now), "no partitions to mirror in this process")
	halted := []status.Partition{{State: status.StateHalted, LagRecords: -1}}
	require.Equal(t, "mirroring  1 partition  lag unknown  0 records/s  0 B/s  1 halted", p.line(api.Snapshot{State: status.StateMirroring, Partitions: halted}, now))
}

func TestPlainScreenWritesLines(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	s := newScreen(&out)
	s.show("one")
	s.printf("two %d", 2)
	s.finish()
	require.Equal(t, "one\ntwo 2\n", out.String())
}

func TestTerminalScreenKeepsLineBelow(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	s := newScreen(&out)
	s.terminal = true
	s.show("busy")
	s.printf("said")
	s.finish()
	require.Equal(t, clearLine+"busy"+clearLine+"said\nbusy\n", out.String())
}

func TestJSONIsNotEscapedForBrowsers(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	form := output("json")
	require.NoError(t, form.print(&out, "a-0 -> b-0", nil))
	require.Contains(t, out.String(), `"a-0 -> b-0"`)
}

func TestFormats(t *testing.T) {
	t.Parallel()
	require.Equal(t, "1.50M/s", rate(1.5e6))
	require.Equal(t, "9999/s", rate(9999))
	require.Equal(t, "59.9s", seconds(59.9))
	require.Equal(t, "1h0m0s", seconds(3600))
	require.Equal(t, "1 halted, 2 mirroring", states(map[string]int{"mirroring": 2, "halted": 1}))
}
