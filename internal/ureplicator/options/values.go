package options

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/javaprops"
	"github.com/causeway-mirror/causeway/internal/redact"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

// option is one option of a program.
type option struct {
	name     string
	key      string // the key in a properties file; empty for a command-line-only option
	fallback string // the default value; empty if there is none
	usage    string
	ignored  bool // if the option is set, its usage text is logged as a warning
}

// values holds the options from the command line and the properties file.
type values struct {
	options  map[string]option
	line     map[string]string
	file     map[string]string
	warnings []string
}

func newValues(options []option, file map[string]string) *values {
	v := &values{options: make(map[string]option, len(options)), line: map[string]string{}, file: file}
	for _, o := range options {
		v.options[o.name] = o
	}
	return v
}

// parseArgs parses a command line. The names in flags take no value. Every other option takes a value, either as the next
// argument or after "=". Other arguments are ignored with a warning.
func parseArgs(args []string, options []option, flags ...string) (*values, error) {
	given := newValues(options, map[string]string{})
	var stray []string
	for len(args) > 0 {
		word := args[0]
		args = args[1:]
		if !isOption(word) {
			stray = append(stray, word)
			continue
		}
		name, value, joined := strings.Cut(strings.TrimLeft(word, "-"), "=")
		if slices.Contains(flags, name) {
			given.line[name] = "true"
			continue
		}
		if _, known := given.options[name]; !known {
			return nil, invalid(name, "",
				"unknown option"+yamlconf.DidYouMean(name, slices.Sorted(maps.Keys(given.options)), "-"))
		}
		if !joined {
			if len(args) == 0 || isOption(args[0]) {
				return nil, invalid(name, "", "requires a value")
			}
			value = args[0]
			args = args[1:]
		}
		given.line[name] = value
	}
	if len(stray) > 0 && len(given.line) == 0 {
		return nil, fmt.Errorf("unexpected argument %q; use --config to pass a configuration file", stray[0])
	}
	for _, word := range stray {
		given.warn("%q is not an option and is ignored", word)
	}
	return given, nil
}

// isOption reports whether an argument is an option name. A negative number is a value.
func isOption(word string) bool {
	if len(word) < 2 || word[0] != '-' {
		return false
	}
	_, err := strconv.ParseFloat(word, 64)
	return err != nil
}

// warn adds a warning.
func (v *values) warn(format string, args ...any) {
	v.warnings = append(v.warnings, redact.Text(fmt.Sprintf(format, args...)))
}

// isSet reports whether the command line or the file sets an option.
func (v *values) isSet(name string) bool {
	_, ok := v.find(name)
	return ok
}

// find returns the value of an option from the command line, or else from the file.
func (v *values) find(name string) (string, bool) {
	if value, ok := v.line[name]; ok {
		return value, true
	}
	o, ok := v.options[name]
	if !ok {
		return "", false
	}
	if value, ok := v.file[o.key]; ok && o.key != "" {
		return strings.TrimSpace(value), true
	}
	return "", false
}

// text returns an option's value or its default.
func (v *values) text(name string) string {
	if value, ok := v.find(name); ok {
		return value
	}
	return v.options[name].fallback
}

// address returns a ZooKeeper connection string without a trailing slash.
func (v *values) address(name string) string { return strings.TrimSuffix(v.text(name), "/") }

// seconds parses a number of seconds.
func (v *values) seconds(name string) time.Duration {
	return time.Duration(v.integer(name)) * time.Second
}

// properties reads the properties file that an option names.
func (v *values) properties(name string) (map[string]string, error) {
	all, err := javaprops.Load(v.text(name))
	if err != nil {
		return nil, invalid(name, v.text(name), err.Error())
	}
	return all, nil
}

// require returns an error for each named option that has no value.
func (v *values) require(names ...string) error {
	var errs []error
	for _, name := range names {
		if v.text(name) == "" {
			errs = append(errs, invalid(name, "", "is required"))
		}
	}
	return errors.Join(errs...)
}

// list returns the items of a comma-separated value.
func (v *values) list(name string) []string {
	if v.text(name) == "" {
		return nil
	}
	return strings.Fields(strings.ReplaceAll(v.text(name), ",", " "))
}

// boolean parses true or false, ignoring case. For any other value, it adds a warning and returns the default.
func (v *values) boolean(name string) bool {
	value := v.text(name)
	switch {
	case strings.EqualFold(value, "true"):
		return true
	case strings.EqualFold(value, "false"), value == "":
		return false
	}
	v.replaced(name, value, "true or false")
	return strings.EqualFold(v.options[name].fallback, "true")
}

// integer parses an integer. For an invalid value, it adds a warning and returns the default.
func (v *values) integer(name string) int { return parse(v, name, "an integer", strconv.Atoi) }

// number parses a number. For an invalid value, it adds a warning and returns the default.
func (v *values) number(name string) float64 {
	return parse(v, name, "a number", func(text string) (float64, error) { return strconv.ParseFloat(text, 64) })
}

func parse[T any](v *values, name, want string, convert func(string) (T, error)) T {
	value := v.text(name)
	n, err := convert(strings.TrimSpace(value))
	if err == nil {
		return n
	}
	if value != "" {
		v.replaced(name, value, want)
	}
	n, _ = convert(v.options[name].fallback) // an option without a default is 0
	return n
}

func (v *values) replaced(name, value, want string) {
	text := fmt.Sprintf("-%s %q: is not %s; using the default %q", name, value, want, v.options[name].fallback)
	if !slices.Contains(v.warnings, text) {
		v.warnings = append(v.warnings, text)
	}
}

// invalid returns the error for an option's value. value is empty if the option is missing.
func invalid(option, value, reason string) error {
	if value == "" {
		return fmt.Errorf("-%s: %s", option, reason)
	}
	return fmt.Errorf("-%s %q: %s", option, value, reason)
}
