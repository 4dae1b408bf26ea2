package legacyflags

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/causeway-mirror/causeway/internal/config/conf"
	"github.com/causeway-mirror/causeway/internal/redact"
)

// Option is one option of a program.
type Option struct {
	Name    string
	Key     string // the key in a properties file; empty for a command-line-only option
	Default string // the default value; empty if there is none
	Usage   string
}

// Values holds the options from the command line and the properties file.
type Values struct {
	options  map[string]Option
	line     map[string]string
	file     map[string]string
	warnings []string
}

// UnknownError reports an unknown option.
type UnknownError struct {
	Name string
	hint string // suggests the closest known option
}

func (e *UnknownError) Error() string {
	return fmt.Sprintf("-%s: unknown option%s", e.Name, e.hint)
}

// MissingValueError reports an option that is not followed by a value.
type MissingValueError struct{ Name string }

func (e *MissingValueError) Error() string { return fmt.Sprintf("-%s: requires a value", e.Name) }

// UnexpectedError reports a command line that has positional arguments but no options.
type UnexpectedError struct{ Word string }

func (e *UnexpectedError) Error() string {
	return fmt.Sprintf("unexpected argument %q; use --config to pass a configuration file", e.Word)
}

// Parse parses a command line. The names in flags take no value. Every other option takes a value, either as the next
// argument or after "=". Other arguments are ignored with a warning. The error is an *UnknownError, a
// *MissingValueError or an *UnexpectedError.
func Parse(args []string, options []Option, flags ...string) (*Values, error) {
	v := &Values{options: make(map[string]Option, len(options)), line: map[string]string{}, file: map[string]string{}}
	for _, o := range options {
		v.options[o.Name] = o
	}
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
			v.line[name] = "true"
			continue
		}
		if _, known := v.options[name]; !known {
			return nil, &UnknownError{Name: name, hint: conf.DidYouMean(name, slices.Sorted(maps.Keys(v.options)), "-")}
		}
		if !joined {
			if len(args) == 0 || isOption(args[0]) {
				return nil, &MissingValueError{Name: name}
			}
			value, args = args[0], args[1:]
		}
		v.line[name] = value
	}
	if len(stray) > 0 && len(v.line) == 0 {
		return nil, &UnexpectedError{Word: stray[0]}
	}
	for _, word := range stray {
		v.Warn("%q is not an option and is ignored", word)
	}
	return v, nil
}

// isOption reports whether an argument is an option name. A negative number is a value.
func isOption(word string) bool {
	if len(word) < 2 || word[0] != '-' {
		return false
	}
	_, err := strconv.ParseFloat(word, 64)
	return err != nil
}

// SetFile sets the properties from the file that the command line refers to.
func (v *Values) SetFile(properties map[string]string) { v.file = properties }

// Warn adds a warning.
func (v *Values) Warn(format string, args ...any) {
	v.warnings = append(v.warnings, redact.Text(fmt.Sprintf(format, args...)))
}

// Warnings returns the warnings that the program should log at startup.
func (v *Values) Warnings() []string { return v.warnings }

// IsSet reports whether the command line or the file sets an option.
func (v *Values) IsSet(name string) bool {
	_, ok := v.find(name)
	return ok
}

// find returns the value of an option from the command line, or else from the file.
func (v *Values) find(name string) (string, bool) {
	if value, ok := v.line[name]; ok {
		return value, true
	}
	o, ok := v.options[name]
	if !ok {
		return "", false
	}
	if value, ok := v.file[o.Key]; ok && o.Key != "" {
		return strings.TrimSpace(value), true
	}
	return "", false
}

// String returns an option's value or its default.
func (v *Values) String(name string) string {
	if value, ok := v.find(name); ok {
		return value
	}
	return v.options[name].Default
}

// List returns the items of a comma-separated value.
func (v *Values) List(name string) []string {
	if v.String(name) == "" {
		return nil
	}
	return strings.Fields(strings.ReplaceAll(v.String(name), ",", " "))
}

// Bool parses true or false, ignoring case. For any other value, it adds a warning and returns the default.
func (v *Values) Bool(name string) bool {
	value := v.String(name)
	switch {
	case strings.EqualFold(value, "true"):
		return true
	case strings.EqualFold(value, "false"), value == "":
		return false
	}
	v.replaced(name, value, "true or false")
	return strings.EqualFold(v.options[name].Default, "true")
}

// Int parses an integer. For an invalid value, it adds a warning and returns the default.
func (v *Values) Int(name string) int { return parse(v, name, "an integer", strconv.Atoi) }

// Float parses a number. For an invalid value, it adds a warning and returns the default.
func (v *Values) Float(name string) float64 {
	return parse(v, name, "a number", func(text string) (float64, error) { return strconv.ParseFloat(text, 64) })
}

func parse[T any](v *Values, name, want string, convert func(string) (T, error)) T {
	value := v.String(name)
	n, err := convert(strings.TrimSpace(value))
	if err == nil {
		return n
	}
	if value != "" {
		v.replaced(name, value, want)
	}
	n, _ = convert(v.options[name].Default) // an option without a default is 0
	return n
}

func (v *Values) replaced(name, value, want string) {
	text := fmt.Sprintf("-%s %q: is not %s; using the default %q", name, value, want, v.options[name].Default)
	if !slices.Contains(v.warnings, text) {
		v.warnings = append(v.warnings, text)
	}
}

// WantsUsage reports whether the command line is empty or has a help option.
func WantsUsage(args []string) bool {
	return len(args) == 0 || slices.ContainsFunc(args, func(arg string) bool { return arg == "-help" || arg == "--help" || arg == "-h" })
}

// WantsVersion reports whether the command line consists only of the version option.
func WantsVersion(args []string) bool {
	return len(args) == 1 && (args[0] == "-version" || args[0] == "--version")
}

// Usage returns the help text of a program, with one line per option.
func Usage(program string, options []Option) string {
	var b strings.Builder
	fmt.Fprintf(&b, "usage: %s --config causeway.yaml\n", program)
	b.WriteString("The configuration file is all that is needed (see docs/cluster.md). --version prints the version.\nuReplicator's options are also accepted:\n")
	fmt.Fprintf(&b, "       %s [-option value]...\n", program)
	for _, o := range options {
		fmt.Fprintf(&b, "  -%-40s %s", o.Name, o.Usage)
		if o.Default != "" {
			fmt.Fprintf(&b, " (default %s)", o.Default)
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// ConfigFile returns FILE if the command line is exactly -config FILE. Otherwise it returns "".
func ConfigFile(args []string) string {
	if len(args) == 1 {
		args = strings.SplitN(args[0], "=", 2)
	}
	if len(args) != 2 || (args[0] != "-config" && args[0] != "--config") {
		return ""
	}
	return args[1]
}

// Invalid returns the error for an option's value. value is empty if the option is missing.
func Invalid(option, value, reason string) error {
	if value == "" {
		return fmt.Errorf("-%s: %s", option, reason)
	}
	return fmt.Errorf("-%s %q: %s", option, value, reason)
}
