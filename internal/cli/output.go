package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/human"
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

// outputFile is the -o flag of commands that always write JSON. It rejects format names, because a user who passes
// "-o yaml", as for other commands, does not expect a file named "yaml".
type outputFile string

// String implements pflag.Value.
func (f *outputFile) String() string { return string(*f) }

// Type names the value in help texts.
func (*outputFile) Type() string { return "FILE" }

// Set implements pflag.Value.
func (f *outputFile) Set(text string) error {
	switch text {
	case "table", "json", "yaml":
		return fmt.Errorf("this command always writes JSON, so this flag takes a file name, not a format; if you mean a file, write ./%s", text)
	default:
		*f = outputFile(text)
		return nil
	}
}

func (f *outputFile) flag(cmd *cobra.Command) {
	cmd.Flags().VarP(f, "output", "o", "write to this `FILE` instead of standard output")
}

// write saves the output to the file, and returns a summary to print. If no file was given, it returns the output
// itself.
func (f *outputFile) write(content []byte, summary string) (string, error) {
	if *f == "" {
		return string(content), nil
	}
	if err := program.ReplaceFile(f.String(), append(content, '\n')); err != nil {
		return "", config.InvalidValue("--output", f.String(), "cannot be written: "+causeOf(err).Error())
	}
	return f.String() + ": " + summary, nil
}

func (o *output) flag(cmd *cobra.Command) {
	*o = "table"
	cmd.Flags().VarP(o, "output", "o", "output format")
	choices(cmd, "output", "table", "json", "yaml")
}

// choices registers the values of a flag for shell completion.
func choices(cmd *cobra.Command, flag string, words ...string) {
	if err := cmd.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(words, cobra.ShellCompDirectiveNoFileComp)); err != nil {
		panic("BUG: " + err.Error())
	}
}

// print writes v as JSON or YAML. For the table format, it calls rows to fill the table.
func (o *output) print(w io.Writer, v any, rows func(*table)) error {
	if *o == "table" {
		t := newTable(w)
		rows(t)
		return t.flush()
	}
	var plain bytes.Buffer
	encoder := json.NewEncoder(&plain)
	encoder.SetEscapeHTML(false) // keep "->" readable
	encoder.SetIndent("", "  ")
	err := encoder.Encode(v)
	if err != nil {
		return fmt.Errorf("failed to encode the output as JSON: %w", err)
	}
	text := plain.Bytes()
	if *o == "yaml" {
		if text, err = jsonToYAML(text); err != nil {
			return fmt.Errorf("failed to encode the output as YAML: %w", err)
		}
	}
	_, err = fmt.Fprintln(w, strings.TrimRight(string(text), "\n"))
	return err
}

// jsonToYAML converts JSON to block-style YAML. It parses the JSON as YAML, which preserves key order and exact
// numbers.
func jsonToYAML(text []byte) ([]byte, error) {
	var doc yaml.Node
	if err := yaml.Unmarshal(text, &doc); err != nil {
		return nil, err
	}
	blockStyle(&doc)
	return yaml.Marshal(&doc)
}

func blockStyle(n *yaml.Node) {
	n.Style = 0 // the encoder still quotes strings that would otherwise be ambiguous
	for _, c := range n.Content {
		blockStyle(c)
	}
}

// compactNumber formats a number such as 1.25M, 20.1k or 900.
func compactNumber(n float64) string {
	switch {
	case n >= 1e6:
		return fmt.Sprintf("%.2fM", n/1e6)
	case n >= 1e4:
		return fmt.Sprintf("%.1fk", n/1e3)
	default:
		return fmt.Sprintf("%.0f", n)
	}
}

// rate formats records per second.
func rate(perSecond float64) string { return compactNumber(perSecond) + "/s" }

// formatBytes formats a size. Small sizes are shown in bytes, so that they are not rounded to zero.
func formatBytes(n int64) string {
	switch {
	case n >= 1e9:
		return fmt.Sprintf("%.2f GB", float64(n)/1e9)
	case n >= 1e5:
		return fmt.Sprintf("%.1f MB", float64(n)/1e6)
	default:
		return human.Count(n) + " B"
	}
}

// seconds formats a duration with a precision of 0.1 s below one minute, and 1 s otherwise.
func seconds(s float64) string {
	d := time.Duration(s * float64(time.Second))
	if d < time.Minute {
		return fmt.Sprintf("%.1fs", s)
	}
	return d.Round(time.Second).String()
}

// lagDuration formats the lag of a partition or topic as a duration. If the lag is unknown (-1), it returns "-" instead
// of a misleading zero.
func lagDuration(lag int64, s float64) string {
	if lag < 0 && s == 0 {
		return "-"
	}
	return seconds(s)
}

// states formats partition counts by state, sorted by state name.
func states(m map[string]int) string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(m)) {
		parts = append(parts, fmt.Sprintf("%d %s", m[name], name))
	}
	if parts == nil {
		return "none"
	}
	return strings.Join(parts, ", ")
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
