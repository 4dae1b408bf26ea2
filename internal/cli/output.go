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
	"github.com/causeway-mirror/causeway/internal/replace"
)

// output is the form in which a read prints: table, json or yaml. It is a flag value, so that a wrong form is wrong usage.
type output string

// String gives the form.
func (o *output) String() string { return string(*o) }

// Type names the value in help texts.
func (*output) Type() string { return "table|json|yaml" }

// Set takes one of the forms.
func (o *output) Set(text string) error {
	switch text {
	case "table", "json", "yaml":
		*o = output(text)
		return nil
	default:
		return errors.New("must be table, json or yaml")
	}
}

// outputFile is where a command that always writes JSON writes it. It is a flag value, so that who asks for a form, as of a read, finds no file of
// that name later.
type outputFile string

// String gives the file.
func (f *outputFile) String() string { return string(*f) }

// Type names the value in help texts.
func (*outputFile) Type() string { return "FILE" }

// Set takes a file.
func (f *outputFile) Set(text string) error {
	switch text {
	case "table", "json", "yaml":
		return fmt.Errorf("is the name of a file here, and JSON it always is; ./%s if it is meant", text)
	default:
		*f = outputFile(text)
		return nil
	}
}

func (f *outputFile) flag(cmd *cobra.Command) {
	cmd.Flags().VarP(f, "output", "o", "`FILE` to write, instead of the standard output")
}

// write replaces the file and returns the text to print: the summary, or the content if no file was named.
func (f *outputFile) write(content []byte, summary string) (string, error) {
	if *f == "" {
		return string(content), nil
	}
	if err := replace.File(f.String(), append(content, '\n')); err != nil {
		return "", config.Fault("--output", f.String(), "cannot be written: "+causeOf(err).Error())
	}
	return f.String() + ": " + summary, nil
}

func (o *output) flag(cmd *cobra.Command) {
	*o = "table"
	cmd.Flags().VarP(o, "output", "o", "form of the answer")
	choices(cmd, "output", "table", "json", "yaml")
}

// choices lets a shell complete the words that a flag takes.
func choices(cmd *cobra.Command, flag string, words ...string) {
	if err := cmd.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(words, cobra.ShellCompDirectiveNoFileComp)); err != nil {
		panic("BUG: " + err.Error())
	}
}

// print writes v as JSON or YAML, or lets rows fill a table.
func (o *output) print(w io.Writer, v any, rows func(*table)) error {
	if *o == "table" {
		t := newTable(w)
		rows(t)
		return t.flush()
	}
	var plain bytes.Buffer
	encoder := json.NewEncoder(&plain)
	encoder.SetEscapeHTML(false) // people read it: -> stays ->
	encoder.SetIndent("", "  ")
	err := encoder.Encode(v)
	if err != nil {
		return fmt.Errorf("write answer as json: %w", err)
	}
	text := plain.Bytes()
	if *o == "yaml" {
		if text, err = jsonToYAML(text); err != nil {
			return fmt.Errorf("write answer as yaml: %w", err)
		}
	}
	_, err = fmt.Fprintln(w, strings.TrimRight(string(text), "\n"))
	return err
}

// jsonToYAML keeps the order of keys and the exact numbers: JSON is YAML in another style.
func jsonToYAML(text []byte) ([]byte, error) {
	var doc yaml.Node
	if err := yaml.Unmarshal(text, &doc); err != nil {
		return nil, err
	}
	blockStyle(&doc)
	return yaml.Marshal(&doc)
}

func blockStyle(n *yaml.Node) {
	n.Style = 0 // the encoder quotes where plain text would be read as something else
	for _, c := range n.Content {
		blockStyle(c)
	}
}

// short writes a number in few signs: 1.25M, 20.1k, 900.
func short(n float64) string {
	switch {
	case n >= 1e6:
		return fmt.Sprintf("%.2fM", n/1e6)
	case n >= 1e4:
		return fmt.Sprintf("%.1fk", n/1e3)
	default:
		return fmt.Sprintf("%.0f", n)
	}
}

// rate writes records per second.
func rate(perSecond float64) string { return short(perSecond) + "/s" }

// onDisk writes an amount of bytes; a few must not look like none.
func onDisk(n int64) string {
	switch {
	case n >= 1e9:
		return fmt.Sprintf("%.2f GB", float64(n)/1e9)
	case n >= 1e5:
		return fmt.Sprintf("%.1f MB", float64(n)/1e6)
	default:
		return human.Count(n) + " B"
	}
}

// seconds writes a duration to the tenth below a minute and to the second above.
func seconds(s float64) string {
	d := time.Duration(s * float64(time.Second))
	if d < time.Minute {
		return fmt.Sprintf("%.1fs", s)
	}
	return d.Round(time.Second).String()
}

// behind writes for how long something has been behind; of a lag that is not known (-1) nobody can say that it is 0.
func behind(lag int64, s float64) string {
	if lag < 0 && s == 0 {
		return "-"
	}
	return seconds(s)
}

// states writes counts by state, in order of names.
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

// causeOf is an error of the file system without the names of files.
func causeOf(err error) error {
	if e, ok := errors.AsType[*os.PathError](err); ok {
		return e.Err
	}
	if e, ok := errors.AsType[*os.LinkError](err); ok {
		return e.Err
	}
	return err
}
