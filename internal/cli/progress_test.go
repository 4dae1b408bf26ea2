package cli

import (
	"bytes"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/status"
)

func TestProgressLine(t *testing.T) {
	t.Parallel()
	var p progress
	now := time.Unix(1000, 0)
	at := func(lag int64) string {
		now = now.Add(time.Second)
		mirror := fakeMirror{partitions: []status.Partition{
			{Topic: "a", Copying: true, LagRecords: lag, RecordsPerSecond: 20_000, BytesPerSecond: 5.4e6}, {Topic: "b", Copying: true},
		}}
		return p.line([]status.Route{mirror.Status().Route}, now)
	}
	require.Equal(t, "healthy, mirroring  2 partitions  lag 100,000  20.0k records/s  5.40 MB/s  not catching up", at(100_000))
	for lag := int64(99_000); lag > 60_000; lag -= 1000 {
		at(lag)
	}
	require.Regexp(t, `caught up in (59|1m)`, at(60_000))
	require.Regexp(t, `  caught up$`, at(0))
	require.Regexp(t, `lag unknown .* MB/s$`, at(-1))
	require.Regexp(t, `lag 77 .* MB/s$`, at(77), "records in flight need no estimate")
}

// Regression test: the line said "mirroring" while all partitions were halted.
func TestProgressLineShowsTheVerdict(t *testing.T) {
	t.Parallel()
	good := (&fakeMirror{partitions: []status.Partition{{Topic: "orders", Copying: true}}}).Status().Route
	halted := fakeMirror{partitions: []status.Partition{{Topic: "orders", LagRecords: -1}}}
	halted.partitions[0].Add(status.RecordTooLarge, "5 MB")
	bad := halted.Status().Route
	bad.Name = "b"
	line := func(routes ...status.Route) string { return new(progress).line(routes, time.Now()) }
	require.Equal(t, bad.Summary+"  1 partition  lag unknown  0 records/s  0 B/s  (5 MB)", line(bad))
	require.Regexp(t, `^route b: halted.*  2 partitions  lag unknown `, line(good, bad))
	require.NotContains(t, line(), "caught up")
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
