package main

import (
	"fmt"
	"html"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// TestChartShowsMeasuredResults fails if the README's chart differs from the tables that the benchmark wrote.
func TestChartShowsMeasuredResults(t *testing.T) {
	t.Parallel()
	const path = "../../docs/images/benchmark.svg"
	chart := drawChart(t, read("../../docs/development/benchmarks.md"))
	testkit.Golden(t, path, chart)
}

// chartCase is one row of the chart. It identifies a benchmark case and holds the labels to show for it.
type chartCase struct{ part, name, label, detail string }

// measured returns one cell from the results table of the given benchmark.
func measured(t *testing.T, document string, c chartCase, mirror, column string) string {
	t.Helper()
	part, name := c.part, c.name
	_, text, _ := strings.Cut(document, "<!-- bench "+part+": generated, begin -->")
	text, _, _ = strings.Cut(text, "<!--")
	var header []string
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, "| ") {
			continue
		}
		cells := strings.Split(line, "|")
		if header == nil {
			header = cells
		}
		row := map[string]string{}
		for i := range min(len(header), len(cells)) {
			row[strings.TrimSpace(header[i])] = strings.TrimSpace(cells[i])
		}
		if row["case"] == name && row["mirror"] == mirror {
			return row[column]
		}
	}
	require.Failf(t, "missing result", "part %s has no row for case %q and mirror %s", part, name, mirror)
	return ""
}

// commonMachine returns the machine on which the cases ran. The bars of a panel share one scale, so all cases must come
// from the same machine and commit.
func commonMachine(t *testing.T, document string, cases []chartCase) string {
	t.Helper()
	var first []string
	for _, c := range cases {
		conditions := regexp.MustCompile("bench " + c.part + `: generated, begin -->\nMeasured \S+ (.*), Linux .* Causeway (\w+)`).FindStringSubmatch(document)
		require.NotNil(t, conditions, c.part)
		if first == nil {
			first = conditions[1:]
		}
		require.Equal(t, first, conditions[1:], "part %s comes from another run; run: make bench-readme", c.part)
	}
	return first[0]
}

// drawChart returns an SVG with one panel of horizontal bars per measurement. The chart has an opaque background, so
// it is readable in both light and dark themes.
func drawChart(t *testing.T, document string) string {
	t.Helper()
	const (
		width, height         = 900, 440
		left, panelWidth      = 172, 242
		top, caseHeight       = 100, 58
		longestBar, barHeight = 160, 18
		dark, muted           = "#1f2328", "#59636e"
	)
	cases := []chartCase{
		{"volume", "8, lz4, 64 KB", "64 KB batches", "8 partitions, 1 replica"},
		{"tls", "8, lz4, 64 KB", "64 KB batches, TLS", "8 partitions, 1 replica"},
		{"volume", "8, lz4, 16 KB", "16 KB batches", "8 partitions, 1 replica"},
		{"replicas", "3 replicas", "16 KB batches", "1 partition, 3 replicas"},
		{"tiny", "8 partitions", "1-record batches", "8 partitions, 1 replica"},
	}
	panels := []struct{ column, title, hint string }{
		{"records/s", "Records per second", "higher is better"},
		{"records per CPU s", "Records per CPU second", "higher is better"},
		{"peak MB", "Peak memory, MB", "lower is better"},
	}
	mirrors := []struct{ name, label, color string }{
		{"causeway", "causeway run (exactly-once)", "#0969da"},
		{"mm2", "MirrorMaker 2 (at-least-once)", "#9aa4af"},
	}

	var b strings.Builder
	text := func(x, y, size int, weight, color, s string) {
		fmt.Fprintf(&b, `<text x="%d" y="%d" font-size="%d" font-weight="%s" fill="%s">%s</text>`+"\n",
			x, y, size, weight, color, html.EscapeString(s))
	}
	bar := func(x, y, w, h int, color string) {
		fmt.Fprintf(&b, `<rect x="%d" y="%d" width="%d" height="%d" rx="2" fill="%s"/>`+"\n", x, y, w, h, color)
	}
	number := func(cell string) float64 {
		value, err := strconv.ParseFloat(strings.ReplaceAll(cell, ",", ""), 64)
		require.NoError(t, err)
		return value
	}

	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d" viewBox="0 0 %[1]d %[2]d" `+
		`role="img" font-family="Helvetica, Arial, sans-serif">
<!-- Generated from docs/development/benchmarks.md by: go test ./test/bench -run Chart -update -->
<title>Causeway and MirrorMaker 2: throughput, CPU efficiency and peak memory</title>
<rect x="0.5" y="0.5" width="%d" height="%d" rx="8" fill="#ffffff" stroke="#d1d9e0"/>
`, width, height, width-1, height-1)
	for i, m := range mirrors {
		bar(left+i*panelWidth, 19, 14, 14, m.color)
		text(left+i*panelWidth+20, 31, 14, "normal", dark, m.label)
	}
	for i, c := range cases {
		text(20, top+i*caseHeight+15, 14, "bold", dark, c.label)
		text(20, top+i*caseHeight+33, 12, "normal", muted, c.detail)
	}
	for i, p := range panels {
		x := left + i*panelWidth
		text(x, top-32, 15, "bold", dark, p.title)
		text(x, top-15, 12, "normal", muted, p.hint)
		var largest float64
		for _, c := range cases {
			for _, m := range mirrors {
				largest = max(largest, number(measured(t, document, c, m.name, p.column)))
			}
		}
		for j, c := range cases {
			for k, m := range mirrors {
				cell := measured(t, document, c, m.name, p.column)
				y, length := top+j*caseHeight+k*(barHeight+3), max(1, int(number(cell)/largest*longestBar))
				bar(x, y, length, barHeight, m.color)
				text(x+length+6, y+14, 13, "normal", dark, cell)
			}
		}
	}
	text(20, height-36, 12, "normal", muted, fmt.Sprintf(
		"Medians with lz4 and %d-byte records (%d bytes in the last row). MirrorMaker 2 is tuned for throughput and has a 2 GB heap.",
		valueSize, smallValue,
	))
	text(20, height-18, 12, "normal", muted, "The brokers and the mirror shared one machine: "+commonMachine(t, document, cases)+".")
	return b.String() + "</svg>\n"
}
