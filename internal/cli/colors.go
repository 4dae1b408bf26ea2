package cli

import "strings"

// Terminal colors, as SGR codes (ECMA-48). All codes have two digits, so that every colored cell has the same number of
// invisible characters and the columns stay aligned.
const (
	escape       = "\x1b["
	red          = "31"
	green        = "32"
	yellow       = "33"
	defaultColor = "39"
)

// colorize colors a cell by the most severe state that it names. It returns the cell unchanged if colors are off. Apply
// it to every cell of a column, including the heading, because tabwriter counts escape sequences as text.
func (t *table) colorize(cell string) string {
	if !t.colors {
		return cell
	}
	color := defaultColor
	for word := range strings.FieldsFuncSeq(cell, func(r rune) bool { return r == ' ' || r == ',' || r == ':' }) {
		switch word {
		case "halted", "gone", "stopped", "error", "failed", "timed_out":
			color = red
		case "degraded", "unassigned", "suspended", "silent", "warning", "skipped":
			if color != red {
				color = yellow
			}
		case "mirroring", "active", "exact", "done":
			if color == defaultColor {
				color = green
			}
		}
	}
	return escape + color + "m" + cell + escape + "0m"
}

// colorOverhead is the number of invisible characters that colorize adds to a cell.
const colorOverhead = len(escape + defaultColor + "m" + escape + "0m")
