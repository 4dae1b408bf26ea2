package yamlconf

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/causeway-mirror/causeway/internal/redact"
)

// DecodeError is one error in a configuration file.
type DecodeError struct {
	Line    int    // starts at 1
	Key     string // such as route.source.bootstrap[0]
	Reason  string
	Unknown bool // the key is unknown, so it may be a misspelling of any other key
}

// Error returns the line number, the key and the reason as one line.
func (f *DecodeError) Error() string {
	if f.Key == "" {
		return fmt.Sprintf("line %d: %s", f.Line, f.Reason)
	}
	return fmt.Sprintf("line %d: %s: %s", f.Line, f.Key, f.Reason)
}

// Defaulter is a struct in a list whose UnmarshalYAML method only adds defaults. Decode checks its keys like those of
// any other struct.
type Defaulter interface{ SetDefaults() }

// Decode parses one YAML document into a pointer to a struct that holds the defaults. Maps are merged, lists are
// replaced, and a key without a value keeps its default.
//
// ${NAME} in a value is replaced with the result of env, and an unset variable is an error. $${ is the escape for a
// literal ${. A list item that is only ${NAME} becomes one item for each comma-separated part of the variable.
// ${NAME:?} also rejects an empty variable, as in a shell.
//
// Decode returns all errors joined, as *DecodeError values in line order. Valid keys are decoded even if there are
// errors, so that the caller can validate them and report everything at once.
func Decode(data []byte, into any, env func(string) (string, bool)) error {
	target := reflect.ValueOf(into)
	if target.Kind() != reflect.Pointer || target.IsNil() {
		panic("BUG: yamlconf.Decode needs a pointer")
	}
	root, err := parse(data)
	if err != nil || root == nil {
		return err
	}
	c := &checker{
		env:      env,
		expanded: map[*yaml.Node]string{},
		unset:    map[*yaml.Node][]*DecodeError{},
		inside:   map[*yaml.Node]bool{},
	}
	c.expand(root)
	readable := c.check(root, target.Type().Elem(), "")
	slices.SortStableFunc(c.errs, func(a, b *DecodeError) int { return cmp.Compare(a.Line, b.Line) })
	errs := make([]error, 0, len(c.errs)+1)
	for _, f := range c.errs {
		errs = append(errs, f)
	}
	if readable {
		if err := root.Decode(into); err != nil {
			// This happens only if the checker accepted a value that the YAML library rejects.
			errs = append(errs, fmt.Errorf("decode configuration: %w", withoutValue(err)))
		}
	}
	return errors.Join(errs...)
}

// parse returns the root node of the document, or nil if the document is empty.
func parse(data []byte) (*yaml.Node, error) {
	d := yaml.NewDecoder(bytes.NewReader(data))
	var document, second yaml.Node
	switch err := withoutValue(d.Decode(&document)); {
	case errors.Is(err, io.EOF):
		return nil, nil //nolint:nilnil // an empty file is valid and sets nothing
	case err != nil && bytes.Contains(data, []byte("${")):
		return nil, fmt.Errorf("parse configuration: %w (in a YAML { } mapping, put quotes around a value that contains ${…})", err)
	case err != nil && strings.Contains(err.Error(), "cannot start any token") && bytes.ContainsRune(data, '\t'):
		return nil, fmt.Errorf("parse configuration: %w (YAML must be indented with spaces, not tabs)", err)
	case err != nil:
		return nil, fmt.Errorf("parse configuration: %w", err)
	}
	if err := withoutValue(d.Decode(&second)); !errors.Is(err, io.EOF) {
		if err == nil {
			err = &DecodeError{Line: second.Line, Reason: "the file must not contain a second document"}
		}
		return nil, fmt.Errorf("parse configuration: %w", err)
	}
	root := document.Content[0]
	if root.Kind == yaml.ScalarNode && root.ShortTag() == "!!null" {
		return nil, nil //nolint:nilnil // the file contains only comments
	}
	return root, nil
}

// expand replaces ${NAME} in all values, but not in keys. It runs after parsing, so a value from the environment cannot
// add keys or lines.
func (c *checker) expand(n *yaml.Node) {
	switch n.Kind {
	case yaml.MappingNode:
		for i := 1; i < len(n.Content); i += 2 {
			c.expand(n.Content[i])
		}
	case yaml.SequenceNode:
		var items []*yaml.Node
		for _, item := range n.Content {
			c.expand(item)
			items = append(items, c.split(item)...)
		}
		n.Content = items
	case yaml.ScalarNode:
		c.expandScalar(n)
	case yaml.DocumentNode, yaml.AliasNode: // variables in a YAML alias are expanded at the anchor that the alias refers to
	}
}

// split returns the items that an expanded list item stands for.
func (c *checker) split(item *yaml.Node) (items []*yaml.Node) {
	before := c.expanded[item]
	parts := Split(item.Value, ',')
	if len(parts) == 1 || !strings.HasPrefix(before, "${") || placeholder().FindString(before) != before {
		return []*yaml.Node{item}
	}
	for _, part := range parts {
		one := *item
		one.Value = strings.TrimSpace(part)
		items = append(items, &one)
		c.expanded[&one] = before
	}
	return items
}

func (c *checker) expandScalar(node *yaml.Node) {
	if !strings.Contains(node.Value, "${") {
		return
	}
	before := node.Value
	node.Value = placeholder().ReplaceAllStringFunc(before, func(found string) string {
		if found == "$${" {
			return "${"
		}
		name, closed := strings.CutSuffix(found[2:], "}")
		name, required := strings.CutSuffix(name, ":?")
		value, ok := "", false
		if closed && name != "" && c.env != nil {
			value, ok = c.env(name)
		}
		if !ok || required && value == "" {
			reason := fmt.Sprintf("environment variable %s is not set", printableVariable(name, before))
			if ok {
				reason = fmt.Sprintf("environment variable %s is empty", printableVariable(name, before))
			} else if !closed || name == "" {
				reason = "incomplete ${NAME} placeholder; write $${ for a literal ${"
			}
			if len(name) == 1 && '1' <= name[0] && name[0] <= '9' {
				reason += "; a rename refers to a group without the braces"
			}
			c.addError(node, "", "%s", reason)
			c.unset[node] = append(c.unset[node], c.lastError())
		}
		return value
	})
	c.expanded[node] = before
	if node.Style&(yaml.SingleQuotedStyle|yaml.DoubleQuotedStyle|yaml.LiteralStyle|yaml.FoldedStyle) == 0 {
		node.Tag = "" // infer the type of an unquoted value again, because ${STREAMS} may be a number
	}
}

func placeholder() *regexp.Regexp { return regexp.MustCompile(`\$\$\{|\$\{[^}\s]*\}?`) }

var (
	sensitiveKey = regexp.MustCompile(`(^|\.)(sasl|tls|auth|schema_registry)(\.|$)`)
	variableName = regexp.MustCompile(`^[A-Z_][A-Z0-9_]*$`)
	// quotedByYAML matches the parts of the YAML library's errors that quote the document: the name of an unknown
	// anchor, and a value that does not match its tag.
	quotedByYAML = regexp.MustCompile("(?s)(unknown anchor )'.*'|(cannot decode \\S+ )`.*`")
)

// sensitive reports whether key is in a section that holds credentials. Errors do not quote values from such a
// section, because a typo can move a secret to any key in it.
func sensitive(key string) bool { return sensitiveKey.MatchString(key) }

// hasURL reports whether a mapping has a key for a proxy or a schema registry, whose URL can contain a password.
func hasURL(mapping *yaml.Node) bool {
	for i := 0; i < len(mapping.Content); i += 2 {
		name := mapping.Content[i].Value
		if strings.Contains(name, "proxy") || strings.Contains(name, "registry") {
			return true
		}
	}
	return false
}

// printableName returns the name of an unknown key for an error message. A syntax mistake can make YAML parse part of a
// password as a key without a value. For example, inside { }, "password: a,bc" gives the key "bc". In a section with
// credentials, printableName therefore masks every key that has no value.
func printableName(hasCredentials bool, name, value *yaml.Node) string {
	if hasCredentials && value.ShortTag() == "!!null" {
		return redact.Mask
	}
	return name.Value
}

// printableVariable returns the name of an unset environment variable for an error message. If a password contains ${,
// the text after it is parsed as a variable name, so the name is normally masked. The name is shown in two cases:
// ${NAME} is the whole value, or the name looks like a typical environment variable.
func printableVariable(name, value string) string {
	if variableName.MatchString(name) || strings.TrimSpace(value) == "${"+name+"}" {
		return name
	}
	return redact.Mask
}

// withoutValue masks the document text that a YAML error message quotes, because that text can be a secret. For
// example, an unquoted password that begins with an asterisk is parsed as a YAML alias. The error message would then
// show the password as the alias name.
func withoutValue(err error) error {
	if err == nil || !quotedByYAML.MatchString(err.Error()) {
		return err
	}
	text := quotedByYAML.ReplaceAllString(err.Error(), "${1}${2}"+redact.Mask)
	return errors.New(text + " (a value that begins with * or ! needs quotes)")
}
