package cli

import (
	"fmt"
	"io"
	"os"
	"slices"
	"sort"
	"strings"
	"text/tabwriter"
	"unicode/utf8"
)

// Widths, in characters.
const (
	cellWidth  = 64 // maximum cell width if the output is not a terminal
	narrowCell = 20 // minimum width of a shortened cell; times and numbers always fit
	columnGap  = 2
)

// table aligns columns and fits them to the terminal. It may shorten cells and drop columns. JSON and YAML output is
// always complete.
type table struct {
	w        io.Writer
	width    int // terminal width; 0 if the output is not a terminal
	colors   bool
	optional []string // headings of the columns that are dropped, in this order, if the terminal is too narrow
	blocks   []block
}

// block is a sequence of consecutive table rows with the same number of columns.
type block [][]string

func newTable(w io.Writer) *table {
	return &table{w: w, width: terminalWidth(w), colors: isTerminal(w) && os.Getenv("NO_COLOR") == ""}
}

// row adds one line.
func (t *table) row(cells ...string) {
	shown := make([]string, len(cells))
	for i, cell := range cells {
		shown[i] = strings.ReplaceAll(cell, "\n", "; ") // keep a multi-line error in one row
	}
	if last := len(t.blocks) - 1; last >= 0 && len(t.blocks[last][0]) == len(shown) {
		t.blocks[last] = append(t.blocks[last], shown)
		return
	}
	t.blocks = append(t.blocks, block{shown})
}

// flush writes all rows. The last column is never shortened, because it holds the error reasons and does not affect
// alignment.
func (t *table) flush() error {
	w := tabwriter.NewWriter(t.w, 0, 4, columnGap, ' ', 0)
	for _, b := range t.blocks {
		limit := cellWidth
		if t.width > 0 {
			limit = b.fit(t.width, t.optional)
		}
		for _, cells := range b {
			for i := range len(cells) - 1 {
				if !strings.HasPrefix(cells[i], escape) {
					cells[i] = shortenMiddle(cells[i], limit)
				}
			}
			fmt.Fprintln(w, strings.Join(cells, "\t"))
		}
	}
	return w.Flush()
}

// fit drops optional columns if shortening the cells is not enough, and returns the maximum cell width that fits.
func (b block) fit(width int, optional []string) int {
	for _, head := range optional {
		if at := slices.Index(b[0], head); at >= 0 && b.width(narrowCell) > width {
			for i := range b {
				b[i] = slices.Delete(b[i], at, at+1)
			}
		}
	}
	return narrowCell + sort.Search(width, func(more int) bool { return b.width(narrowCell+more+1) > width })
}

// width returns the width of the table rows when each cell is shortened to the given limit. Only the start of the last
// column is counted.
func (b block) width(limit int) int {
	total := -columnGap
	for i := range b[0] {
		if i == len(b[0])-1 {
			limit = narrowCell
		}
		widest := 0
		for _, cells := range b {
			if n := utf8.RuneCountInString(cells[i]); strings.HasPrefix(cells[i], escape) {
				widest = max(widest, n-colorOverhead)
			} else {
				widest = max(widest, min(n, limit))
			}
		}
		total += widest + columnGap
	}
	return total
}

// shortenMiddle replaces the middle of text with an ellipsis. The end is kept, because topic names often differ only at
// the end, and the partition number follows the name.
func shortenMiddle(text string, limit int) string {
	runes := []rune(text)
	if len(runes) <= limit {
		return text
	}
	head, tail := limit/2, limit-limit/2-1
	return string(runes[:head]) + "…" + string(runes[len(runes)-tail:])
}
