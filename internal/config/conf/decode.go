package conf

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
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
// literal ${.
//
// Decode returns all errors joined, as *DecodeError values in line order. Valid keys are decoded even if there are
// errors, so that the caller can validate them and report everything at once.
func Decode(data []byte, into any, env func(string) (string, bool)) error {
	target := reflect.ValueOf(into)
	if target.Kind() != reflect.Pointer || target.IsNil() {
		panic("BUG: conf.Decode needs a pointer")
	}
	root, err := parse(data)
	if err != nil || root == nil {
		return err
	}
	c := &checker{env: env, expanded: map[*yaml.Node]string{}, unset: map[*yaml.Node][]*DecodeError{}, inside: map[*yaml.Node]bool{}}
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
		return nil, fmt.Errorf("parse configuration: %w", cmp.Or(err, error(&DecodeError{Line: second.Line, Reason: "the file must not contain a second document"})))
	}
	root := document.Content[0]
	if root.Kind == yaml.ScalarNode && root.ShortTag() == "!!null" {
		return nil, nil //nolint:nilnil // the file contains only comments
	}
	return root, nil
}
