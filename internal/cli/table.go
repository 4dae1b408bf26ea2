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
	cellWidth  = 64 // the greatest of a column where there is no terminal to fit
	narrowCell = 20 // no cell is cut to less, so that times and numbers stay whole
	columnGap  = 2
)

// table aligns columns, and fits them to a terminal. What it leaves out, json and yaml have.
type table struct {
	w       io.Writer
	width   int // of the terminal; 0: none
	colours bool
	spare   []string // heads of the columns that a narrow terminal goes without, in this order
	blocks  []block
}

// block is rows that share their columns.
type block [][]string

func newTable(w io.Writer) *table {
	return &table{w: w, width: terminalWidth(w), colours: isTerminal(w) && os.Getenv("NO_COLOR") == ""}
}

// row adds one line.
func (t *table) row(cells ...string) {
	shown := make([]string, len(cells))
	for i, cell := range cells {
		shown[i] = strings.ReplaceAll(cell, "\n", "; ") // several faults are one reason, and one row
	}
	if last := len(t.blocks) - 1; last >= 0 && len(t.blocks[last][0]) == len(shown) {
		t.blocks[last] = append(t.blocks[last], shown)
		return
	}
	t.blocks = append(t.blocks, block{shown})
}

// flush writes all rows. The last column is never shortened: it widens nothing, and has the reasons.
func (t *table) flush() error {
	w := tabwriter.NewWriter(t.w, 0, 4, columnGap, ' ', 0)
	for _, b := range t.blocks {
		most := cellWidth
		if t.width > 0 {
			most = b.fit(t.width, t.spare)
		}
		for _, cells := range b {
			for i := range len(cells) - 1 {
				if !strings.HasPrefix(cells[i], escape) {
					cells[i] = shortenedTo(cells[i], most)
				}
			}
			fmt.Fprintln(w, strings.Join(cells, "\t"))
		}
	}
	return w.Flush()
}

// fit takes out spare columns where shortening would not do, and says how wide a cell may be then.
func (b block) fit(width int, spare []string) int {
	for _, head := range spare {
		if at := slices.Index(b[0], head); at >= 0 && b.width(narrowCell) > width {
			for i := range b {
				b[i] = slices.Delete(b[i], at, at+1)
			}
		}
	}
	return narrowCell + sort.Search(width, func(more int) bool { return b.width(narrowCell+more+1) > width })
}

// width is that of the block with cells of most characters at most. Of a long last column only the beginning has to fit.
func (b block) width(most int) int {
	total := -columnGap
	for i := range b[0] {
		if i == len(b[0])-1 {
			most = narrowCell
		}
		widest := 0
		for _, cells := range b {
			if n := utf8.RuneCountInString(cells[i]); strings.HasPrefix(cells[i], escape) {
				widest = max(widest, n-paintWidth)
			} else {
				widest = max(widest, min(n, most))
			}
		}
		total += widest + columnGap
	}
	return total
}

// shortenedTo leaves out the middle: names differ at their ends, and partitions have their numbers there.
func shortenedTo(text string, most int) string {
	runes := []rune(text)
	if len(runes) <= most {
		return text
	}
	head, tail := most/2, most-most/2-1
	return string(runes[:head]) + "…" + string(runes[len(runes)-tail:])
}
