package mirrormaker2

import (
	"maps"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/redact"
)

var (
	// reference matches a value that is only ${PROVIDER:KEY} or ${PROVIDER:PATH:KEY} (KIP-297).
	reference = regexp.MustCompile(`^\$\{([\w.-]+):(?:([^:}]*):)?([^:}]+)\}$`)
	// placeholder matches a value that a startup script replaces with an environment variable, as Causeway does.
	placeholder  = regexp.MustCompile(`^\$\{[A-Z_][A-Z0-9_]*\}$`)
	notVariable  = regexp.MustCompile(`[^A-Z0-9]+`)
	leadingDigit = regexp.MustCompile(`^\d`)
)

func scalar(value string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: value}
}

// quoted returns a string that stays a string when ${NAME} is replaced with a number or with "null".
func quoted(value string) *yaml.Node {
	n := scalar(value)
	n.Style = yaml.DoubleQuotedStyle
	return n
}

// encode converts a part of a cluster.Config to YAML, without empty values and without secrets. keys is the path of the
// value. Reflection finds every field of the type cluster.Secret, including fields that are added later.
func (s *source) encode(v reflect.Value, keys []string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.MappingNode}
	switch value := v.Interface().(type) {
	case bool:
		return &yaml.Node{Kind: yaml.ScalarNode, Value: "true"}
	case string:
		return s.text(value, keys, false)
	case cluster.Secret:
		return s.text(value.Reveal(), keys, true)
	case []string:
		n.Kind, n.Style = yaml.SequenceNode, yaml.FlowStyle
		for _, item := range value {
			n.Content = append(n.Content, s.text(item, keys, false))
		}
	case map[string]string: // SASL extensions can hold secrets
		for _, name := range slices.Sorted(maps.Keys(value)) {
			n.Content = append(n.Content, scalar(name), s.text(value[name], append(slices.Clip(keys), name), true))
		}
	default:
		for i := range v.NumField() {
			n.Content = append(n.Content, s.field(v, i, keys)...)
		}
	}
	return n
}

// field returns the key and the value of a struct field, or nothing if the field is empty or has no key.
func (s *source) field(parent reflect.Value, i int, keys []string) []*yaml.Node {
	field, v := parent.Type().Field(i), parent.Field(i)
	name, _, _ := strings.Cut(field.Tag.Get("yaml"), ",")
	if name == "" || name == "-" || v.IsZero() {
		return nil
	}
	if secret, ok := v.Interface().(cluster.Secret); ok && parent.FieldByName(field.Name+"File").IsValid() {
		if class, dir, file := s.provider(secret.Reveal()); class == "DirectoryConfigProvider" {
			return []*yaml.Node{scalar(name + "_file"), quoted(path.Join(dir, file))}
		}
	}
	return []*yaml.Node{scalar(name), s.encode(v, append(slices.Clip(keys), name))}
}

// provider parses a reference to a config provider. class is empty if the value is not a reference to a provider that
// the file declares. Such a value may be a password, and no part of it may be printed.
func (s *source) provider(value string) (class, location, key string) {
	m := reference.FindStringSubmatch(strings.TrimSpace(value))
	if m == nil {
		return "", "", ""
	}
	return cluster.SimpleName(strings.TrimSpace(s.properties["config.providers."+m[1]+".class"])), m[2], m[3]
}

// text returns a string, or a reference to an environment variable if the string is secret or is not in the file.
func (s *source) text(value string, keys []string, secret bool) *yaml.Node {
	if !secret && !strings.Contains(value, "${") && redact.Text(value) == value {
		return quoted(value)
	}
	name := leadingDigit.ReplaceAllString(notVariable.ReplaceAllString(strings.ToUpper(strings.Join(keys, "_")), "_"), "_$0")
	text := "the value of clusters." + strings.Join(keys, ".")
	switch class, location, key := s.provider(value); {
	case placeholder.MatchString(value):
		name = value[2 : len(value)-1]
	case class == "EnvVarConfigProvider":
		name = key
	case class != "":
		text += ", which is " + key + " in " + location
	}
	s.add(Note{Kind: Variable, Key: name, Text: text})
	return quoted("${" + name + "}")
}
