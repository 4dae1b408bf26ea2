package cli

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"sort"
	"strings"
	"text/tabwriter"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/printable"
	"github.com/causeway-mirror/causeway/internal/program"
)

// output is the output format: table, json or yaml. It implements pflag.Value, so an invalid format is a usage error.
type output string

// String implements pflag.Value.
func (o *output) String() string { return string(*o) }

// Type names the value in help texts.
func (*output) Type() string { return "table|json|yaml" }

// Set implements pflag.Value.
func (o *output) Set(text string) error {
	switch text {
	case "table", "json", "yaml":
		*o = output(text)
		return nil
	default:
		return errors.New("must be table, json or yaml")
	}
}

// standardOutput is the value of --file that selects standard output.
const standardOutput = "-"

// outputFile is the flag --file of a command that produces a JSON document.
type outputFile struct {
	cmd  *cobra.Command
	path string
}

func (f *outputFile) flag(cmd *cobra.Command) {
	f.cmd = cmd
	cmd.Flags().StringVar(&f.path, "file", "", "write the JSON to this `FILE` instead of standard output")
}

func (f *outputFile) isSet() bool { return f.path != "" && f.path != standardOutput }

// write saves the document, and returns a summary to print. Without a file, it prints the document and returns "".
func (f *outputFile) write(content []byte, summary string) (string, error) {
	content = append(content, '\n')
	if f.isSet() {
		return f.path + ": " + summary, writeError("--file", f.path, program.ReplaceFile(f.path, content))
	}
	if flagText(f.cmd, "output") == "yaml" {
		return "", &exitError{exitUsage, config.InvalidValue("--output", "yaml", "this command always writes JSON")}
	}
	return "", printable.WriteDocument(f.cmd.OutOrStdout(), content)
}

// partial returns the destination of an incomplete document, which must not replace the last complete one.
func (f *outputFile) partial() *outputFile {
	other := *f
	if f.isSet() {
		other.path += partialSuffix
	}
	return &other
}

const partialSuffix = ".partial"

// incompleteError returns the error of a command that has written an incomplete document. done and err are the results of
// outputFile.write.
func incompleteError(document string, cause error, done string, err error) error {
	if err == nil && done != "" {
		err = errors.New(done)
	}
	return errors.Join(fmt.Errorf("the %s is incomplete: %w", document, cause), err)
}

func (o *output) flag(cmd *cobra.Command) {
	*o = "table"
	cmd.Flags().VarP(o, "output", "o", "output format")
	choices(cmd, "output", "table", "json", "yaml")
}

// message prints the result of a command that returns no data.
func (o *output) message(w io.Writer, lines ...string) error {
	return o.print(w, map[string]string{"message": strings.Join(lines, "\n")}, func(t *table) {
		for _, line := range lines {
			t.row(line)
		}
	})
}

// print writes v as JSON or YAML. For the table format, it calls rows to fill the table.
func (o *output) print(w io.Writer, v any, rows func(*table)) error {
	if *o == "table" {
		t := newTable(w)
		rows(t)
		return t.flush()
	}
	documents := []any{v}
	if several, ok := v.(interface{ documents() []any }); ok {
		documents = several.documents()
	}
	for i, document := range documents {
		if err := o.printDocument(w, document, i == 0); err != nil {
			return fmt.Errorf("failed to print the output as %s: %w", *o, err)
		}
	}
	return nil
}

// printDocument prints one JSON or YAML document. A separator precedes each YAML document except the first.
func (o *output) printDocument(w io.Writer, document any, first bool) error {
	text, err := encodeJSON(document, "  ")
	if err != nil {
		return err
	}
	if *o == "yaml" {
		text, err = jsonToYAML(text)
		if err != nil {
			return err
		}
		if !first {
			text = append([]byte("---\n"), text...)
		}
	}
	return printable.WriteDocument(w, append(bytes.TrimSpace(text), '\n'))
}

// encodeJSON is like json.MarshalIndent, but it keeps "->" readable.
func encodeJSON(v any, indent string) ([]byte, error) {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", indent)
	err := encoder.Encode(v)
	return bytes.TrimSpace(text.Bytes()), err
}

// jsonToYAML converts JSON to block-style YAML, with the same key order and exact numbers.
func jsonToYAML(text []byte) ([]byte, error) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	document, err := yamlNode(decoder)
	if err != nil {
		return nil, err
	}
	return yaml.Marshal(document)
}

// yamlNode reads the next JSON value. A YAML parser would reject some characters that JSON allows in a string, such as DEL.
func yamlNode(decoder *json.Decoder) (*yaml.Node, error) {
	token, err := decoder.Token()
	if err != nil {
		return nil, err
	}

	switch value := token.(type) {
	case nil:
		return &yaml.Node{Kind: yaml.ScalarNode, Value: "null"}, nil
	case string:
		node := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: value}
		if printable.Text(value) != value { // only this style has escapes
			node.Style = yaml.DoubleQuotedStyle
		}
		return node, nil
	case json.Delim:
		node := &yaml.Node{Kind: yaml.SequenceNode}
		if value == '{' {
			node.Kind = yaml.MappingNode
		}
		for decoder.More() {
			child, err := yamlNode(decoder)
			if err != nil {
				return nil, err
			}
			node.Content = append(node.Content, child)
		}
		_, err = decoder.Token() // the closing delimiter
		return node, err
	default:
		return &yaml.Node{Kind: yaml.ScalarNode, Value: fmt.Sprint(value)}, nil
	}
}

// compactNumber formats a number such as 1.25M, 20.1k or 900.
func compactNumber(n float64) string {
	switch {
	case n >= 1e6:
		return fmt.Sprintf("%.2fM", n/1e6)
	case n >= 1e4:
		return fmt.Sprintf("%.1fk", n/1e3)
	case n > 0 && n < 1: // rounding to 0 would mean that the topic is idle
		return "<1"
	default:
		return fmt.Sprintf("%.0f", n)
	}
}

// countText formats an offset or a number of records. -1 means unknown.
func countText[N ~int64](n N) string {
	if n < 0 {
		return "unknown"
	}
	return human.Count(n)
}

// rate formats records per second.
func rate(perSecond float64) string { return compactNumber(perSecond) + "/s" }

// seconds formats a duration with a precision of 0.1 s below one minute, and 1 s otherwise.
func seconds(s float64) string {
	d := time.Duration(s * float64(time.Second))
	if d < time.Minute {
		return fmt.Sprintf("%.1fs", s)
	}
	return d.Round(time.Second).String()
}

// states formats partition counts by state, sorted by state name.
func states[K ~string](m map[K]int) string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(m)) {
		parts = append(parts, fmt.Sprintf("%d %s", m[name], name))
	}
	return cmp.Or(strings.Join(parts, ", "), "none")
}

// causeOf strips the file names from a file system error.
func causeOf(err error) error {
	if e, ok := errors.AsType[*os.PathError](err); ok {
		return e.Err
	}
	if e, ok := errors.AsType[*os.LinkError](err); ok {
		return e.Err
	}
	return err
}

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
	oneRoute bool     // the column ROUTE is dropped
	blocks   []block
	painted  string // the latest result of paint, which is the only text that row does not escape
}

// block is a sequence of consecutive table rows with the same number of columns.
type block [][]string

func newTable(w io.Writer) *table {
	return &table{w: w, width: terminalWidth(w), colors: isTerminal(w) && os.Getenv("NO_COLOR") == ""}
}

// drop removes a column from the rows that were added last.
func (t *table) drop(heading string) { t.blocks[len(t.blocks)-1].drop(heading) }

// row adds one line. It escapes the cells, and keeps the color of one of them.
func (t *table) row(cells ...string) {
	shown := make([]string, len(cells))
	for i, cell := range cells {
		escaped := printable.Text
		if i == len(cells)-1 { // this column has the errors
			escaped = printable.Sentence
		}
		if before, after, found := strings.Cut(cell, t.painted); found {
			shown[i] = escaped(before) + t.painted + escaped(after)
		} else {
			shown[i] = escaped(cell)
		}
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
	aligned := tabwriter.NewWriter(printable.Raw(t.w), 0, 4, columnGap, ' ', 0)
	for _, b := range t.blocks {
		if t.oneRoute {
			b.drop("ROUTE")
		}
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
			fmt.Fprintln(aligned, strings.Join(cells, "\t"))
		}
	}
	return aligned.Flush()
}

// drop removes the column that has a heading, if there is one.
func (b block) drop(heading string) {
	if at := slices.Index(b[0], heading); at >= 0 {
		for i := range b {
			b[i] = slices.Delete(b[i], at, at+1)
		}
	}
}

// fit drops optional columns if shortening the cells is not enough, and returns the maximum cell width that fits.
func (b block) fit(width int, optional []string) int {
	for _, heading := range optional {
		if b.width(narrowCell) > width {
			b.drop(heading)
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
			n := utf8.RuneCountInString(cells[i])
			if strings.HasPrefix(cells[i], escape) {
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
	head := limit / 2
	tail := limit - limit/2 - 1
	return string(runes[:head]) + "…" + string(runes[len(runes)-tail:])
}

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
	color := defaultColor
	for word := range strings.FieldsFuncSeq(cell, func(r rune) bool { return r == ' ' || r == ',' || r == ':' }) {
		switch word {
		case "halted", "gone", "stopped", "error", "failed", "timed_out", "unresponsive", "misconfigured", "blocks",
			"needs_restart", "may_lose":
			color = red
		case "degraded", "unassigned", "suspended", "silent", "warning", "skipped", "holding",
			"may_repeat", "reinitializes":
			if color != red {
				color = yellow
			}
		case "mirroring", "active", "exact", "done", "forwarding", "continues", "rejoins":
			if color == defaultColor {
				color = green
			}
		}
	}
	return t.paint(color, cell)
}

// paint returns text in a color, or unchanged if colors are off.
func (t *table) paint(color, text string) string {
	if !t.colors {
		return text
	}
	t.painted = escape + color + "m" + printable.Sentence(text) + escape + "0m"
	return t.painted
}

// colorOverhead is the number of invisible characters that colorize adds to a cell.
const colorOverhead = len(escape + defaultColor + "m" + escape + "0m")
