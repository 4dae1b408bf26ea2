package cli

import (
	"bytes"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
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
	tr := testkit.NewTranscript(t)
	tr.Add("the first line", at(100_000))
	for lag := int64(99_000); lag > 60_000; lag -= 1000 {
		at(lag)
	}
	tr.Add("the lag falls by 1,000 per second", at(60_000))
	tr.Add("no lag", at(0))
	tr.Add("unknown lag", at(-1))
	tr.Add("records in flight need no estimate", at(77))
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
	tr := testkit.NewTranscript(t)
	tr.Add("a halted route", line(bad))
	tr.Add("one of two routes is halted", line(good, bad))
	tr.Add("no route", line())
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
