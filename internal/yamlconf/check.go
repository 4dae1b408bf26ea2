package yamlconf

import (
	"encoding"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// checker validates a YAML document against a Go type. It removes invalid nodes from the document, so that the rest can
// still be decoded.
type checker struct {
	env      func(string) (string, bool)
	expanded map[*yaml.Node]string         // the original text of each node that contained ${…}
	unset    map[*yaml.Node][]*DecodeError // errors for the YAML nodes that use an unset environment variable
	inside   map[*yaml.Node]bool           // the aliases that are being followed, to detect cycles
	errs     []*DecodeError
}

func (c *checker) addError(n *yaml.Node, key, format string, args ...any) {
	c.errs = append(c.errs, &DecodeError{Line: n.Line, Key: key, Reason: fmt.Sprintf(format, args...)})
}

// lastError returns the most recently added error.
func (c *checker) lastError() *DecodeError { return c.errs[len(c.errs)-1] }

// check validates a YAML node against a Go type. It returns whether the node can be decoded after its invalid children
// are removed.
func (c *checker) check(node *yaml.Node, typ reflect.Type, key string) bool {
	switch {
	case node.Kind == yaml.AliasNode:
		return c.follow(node, typ, key)
	case c.unset[node] != nil:
		for _, decodeErr := range c.unset[node] {
			decodeErr.Key = key // the config key was not known yet when the environment variable was expanded
		}
		return false
	case node.Kind == yaml.ScalarNode && node.ShortTag() == "!!null" && c.expanded[node] == "":
		return true // a key without a value
	case reflect.PointerTo(typ).Implements(reflect.TypeFor[Defaulter]()):
		return c.fields(node, typ, key)
	case reflect.PointerTo(typ).Implements(reflect.TypeFor[yaml.Unmarshaler]()):
		return c.leaf(node, typ, key)
	case reflect.PointerTo(typ).Implements(reflect.TypeFor[encoding.TextUnmarshaler]()):
		return c.text(node, typ, key)
	}
	switch typ.Kind() {
	case reflect.Pointer:
		return c.check(node, typ.Elem(), key)
	case reflect.Struct:
		return c.fields(node, typ, key)
	case reflect.Map:
		return c.entries(node, typ, key)
	case reflect.Slice:
		return c.items(node, typ, key)
	default:
		return c.leaf(node, typ, key)
	}
}

// follow validates the node that a YAML alias refers to. Other keys can refer to the same node, so its invalid children
// are not removed. Instead, any error makes the whole alias invalid.
func (c *checker) follow(n *yaml.Node, t reflect.Type, key string) bool {
	if c.inside[n.Alias] {
		c.addError(n, key, "the YAML alias %s refers to a value that contains the same alias", n.Value)
		return false
	}
	before := len(c.errs)
	c.inside[n.Alias] = true
	readable := c.check(n.Alias, t, key)
	delete(c.inside, n.Alias)
	return readable && len(c.errs) == before
}

// keep removes the invalid children of a YAML node. It validates the children in groups of the given size, such as 2
// for a key and its value. It returns false if all children were removed, because an empty list or mapping would change
// the meaning of the setting.
func (c *checker) keep(n *yaml.Node, size int, valid func(i int) bool) bool {
	var kept []*yaml.Node
	for i := 0; i < len(n.Content); i += size {
		if valid(i) {
			kept = append(kept, n.Content[i:i+size]...)
		}
	}
	empty := len(kept) == 0 && len(n.Content) > 0
	if len(c.inside) == 0 {
		n.Content = kept
	}
	return !empty
}

// pairs calls the given function to validate each entry of a YAML mapping, and reports duplicate keys.
func (c *checker) pairs(node *yaml.Node, key string, value func(name, value *yaml.Node) bool) bool {
	if node.Kind != yaml.MappingNode {
		c.addError(node, key, "expected a mapping, got %s", c.show(node, key))
		return false
	}
	first := map[string]*yaml.Node{}
	duplicate := map[string]bool{}
	for i := 0; i < len(node.Content); i += 2 {
		name := node.Content[i]
		if other := first[name.Value]; other != nil {
			c.addError(name, join(key, name.Value), "duplicate key, first defined on line %d", other.Line)
			duplicate[name.Value] = true
			continue
		}
		first[name.Value] = name
	}
	return c.keep(node, 2, func(i int) bool {
		return value(node.Content[i], node.Content[i+1]) && !duplicate[node.Content[i].Value]
	})
}

func (c *checker) fields(n *yaml.Node, t reflect.Type, key string) bool {
	known := fieldsOf(t)
	hasCredentials := sensitive(key) || hasURL(n)
	return c.pairs(n, key, func(name, value *yaml.Node) bool {
		if name.ShortTag() == "!!merge" {
			return c.merge(value, t, key)
		}
		f, ok := known[name.Value]
		if !ok {
			c.addError(name, join(key, printableName(hasCredentials, name, value)), "unknown key%s", hint(name.Value, known))
			c.lastError().Unknown = true
			return false
		}
		return c.check(value, f, join(key, name.Value))
	})
}

// merge validates the value of a merge key (<<), which is a mapping or a list of mappings.
func (c *checker) merge(n *yaml.Node, t reflect.Type, key string) bool {
	if n.Kind == yaml.SequenceNode {
		return c.keep(n, 1, func(i int) bool { return c.check(n.Content[i], t, key) })
	}
	return c.check(n, t, key)
}

func (c *checker) entries(n *yaml.Node, t reflect.Type, key string) bool {
	return c.pairs(n, key, func(name, value *yaml.Node) bool {
		if name.ShortTag() == "!!merge" {
			return c.merge(value, t, key)
		}
		named := c.check(name, t.Key(), key)
		return c.check(value, t.Elem(), join(key, name.Value)) && named
	})
}

func (c *checker) items(n *yaml.Node, t reflect.Type, key string) bool {
	if n.Kind != yaml.SequenceNode {
		c.addError(n, key, "expected a list, got %s", c.show(n, key))
		return false
	}
	return c.keep(n, 1, func(i int) bool { return c.check(n.Content[i], t.Elem(), key+"["+strconv.Itoa(i)+"]") })
}

// text validates a value whose type implements encoding.TextUnmarshaler, such as Bytes and Duration.
func (c *checker) text(n *yaml.Node, t reflect.Type, key string) bool {
	if n.Kind != yaml.ScalarNode {
		c.addError(n, key, "expected a single value, got %s", c.show(n, key))
		return false
	}
	c.asString(n)
	u, _ := reflect.TypeAssert[encoding.TextUnmarshaler](reflect.New(t))
	if err := u.UnmarshalText([]byte(n.Value)); err != nil {
		c.reject(n, key, err.Error())
		return false
	}
	return true
}

// leaf validates a single value by decoding it into a temporary variable. An error can then be reported with its key,
// and validation continues with the other keys.
func (c *checker) leaf(node *yaml.Node, typ reflect.Type, key string) bool {
	if typ.Kind() == reflect.String {
		if node.Kind != yaml.ScalarNode {
			c.addError(node, key, "expected a single value, got %s", c.show(node, key))
			return false
		}
		c.asString(node)
	} else if _, ok := c.expanded[node]; ok && typ.Kind() != reflect.Interface {
		// Inside a YAML flow mapping ({ }), ${…} must be quoted even if its value is a number, so the quotes are
		// ignored.
		node.Tag = ""
		node.Style = 0
	}
	if describe(typ) == integer && node.ShortTag() == "!!float" { // the YAML library would truncate the float to an integer
		c.addError(node, key, "expected %s, got %s", integer, c.show(node, key))
		return false
	}
	err := node.Decode(reflect.New(typ).Interface())
	var typed *yaml.TypeError
	switch {
	case err == nil:
	case errors.As(err, &typed) && node.Kind == yaml.ScalarNode:
		c.addError(node, key, "expected %s, got %s", describe(typ), c.show(node, key))
	default:
		c.reject(node, key, err.Error())
	}
	return err == nil
}

// reject reports an error from the type's own parser. If the value came from the environment, the message is replaced,
// because it could quote a secret.
func (c *checker) reject(n *yaml.Node, key, reason string) {
	if before, ok := c.expanded[n]; ok {
		reason = "the value of " + before + " is invalid"
	}
	c.addError(n, key, "%s", reason)
}

// asString prevents a value from the environment from being parsed as a number, a boolean or null.
func (c *checker) asString(n *yaml.Node) {
	if _, ok := c.expanded[n]; ok {
		n.Tag = "!!str"
	}
}

// show describes a node for an error message. It never quotes a value that could be a secret.
func (c *checker) show(n *yaml.Node, key string) string {
	switch before, ok := c.expanded[n]; {
	case ok:
		return "the value of " + before
	case n.Kind == yaml.MappingNode:
		return "a mapping"
	case n.Kind == yaml.SequenceNode:
		return "a list"
	case sensitive(key):
		return "text that is not shown because it could be a secret"
	case key == "":
		return "text" // this is probably not a configuration file, and it may contain a secret
	default:
		return strconv.Quote(n.Value)
	}
}

const integer = "an integer"

func describe(t reflect.Type) string {
	switch t.Kind() {
	case reflect.Bool:
		return "true or false"
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		if t.String() == "time.Duration" {
			return "a duration"
		}
		return integer
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return integer // the caller validates the range
	case reflect.Float32, reflect.Float64:
		return "a number"
	default:
		return "a " + t.Kind().String()
	}
}

// fieldsOf returns the YAML keys of a struct with their types, including the keys of inlined structs.
func fieldsOf(t reflect.Type) map[string]reflect.Type {
	known := map[string]reflect.Type{}
	for _, field := range reflect.VisibleFields(t) {
		name, options, _ := strings.Cut(field.Tag.Get("yaml"), ",")
		if (!field.IsExported() && !field.Anonymous) || name == "-" || len(field.Index) > 1 {
			continue
		}
		if slices.Contains(strings.Split(options, ","), "inline") {
			inner := field.Type
			if inner.Kind() == reflect.Pointer {
				inner = inner.Elem()
			}
			maps.Copy(known, fieldsOf(inner))
			continue
		}
		if name == "" {
			name = strings.ToLower(field.Name)
		}
		known[name] = field.Type
	}
	return known
}

func join(key, name string) string {
	if key == "" {
		return name
	}
	return key + "." + name
}
