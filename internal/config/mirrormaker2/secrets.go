package mirrormaker2

import (
	"cmp"
	"maps"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/javaprops"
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

// The classes of the config providers whose references are kept.
const (
	envProvider       = "EnvVarConfigProvider"
	directoryProvider = "DirectoryConfigProvider"
	secretProvider    = "KubernetesSecretConfigProvider"
)

// usualProviders returns the config providers that Strimzi declares, and those of Kafka under their usual names. The
// configuration of a connector does not contain the declarations of the Connect workers.
func usualProviders() map[string]string {
	return map[string]string{
		"env":            envProvider,
		"dir":            directoryProvider,
		"directory":      directoryProvider,
		"file":           "FileConfigProvider",
		"strimzienv":     envProvider,
		"strimzidir":     directoryProvider,
		"strimzifile":    "FileConfigProvider",
		"strimzisecrets": secretProvider,
	}
}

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
func (s *source) encode(part reflect.Value, keys []string) *yaml.Node {
	node := &yaml.Node{Kind: yaml.MappingNode}
	switch value := part.Interface().(type) {
	case bool:
		return &yaml.Node{Kind: yaml.ScalarNode, Value: "true"}
	case string:
		if lines := strings.Split(value, "\n"); !slices.ContainsFunc(lines, func(line string) bool { return !reference.MatchString(line) }) {
			return quoted(strings.Join(s.texts(lines, keys), "\n")) // several certificates
		}
		return quoted(s.text(value, keys, false))
	case cluster.Secret:
		return quoted(s.text(value.Reveal(), keys, true))
	case []string:
		node.Kind = yaml.SequenceNode
		node.Style = yaml.FlowStyle
		for _, item := range s.texts(value, keys) {
			node.Content = append(node.Content, quoted(item))
		}
	case map[string]string: // SASL extensions can hold secrets
		for _, name := range slices.Sorted(maps.Keys(value)) {
			node.Content = append(node.Content, scalar(name), quoted(s.text(value[name], append(slices.Clip(keys), name), true)))
		}
	default:
		for i := range part.NumField() {
			node.Content = append(node.Content, s.field(part, i, keys)...)
		}
	}
	return node
}

// field returns the key and the value of a struct field, or nothing if the field is empty or has no key.
func (s *source) field(parent reflect.Value, i int, keys []string) []*yaml.Node {
	field := parent.Type().Field(i)
	v := parent.Field(i)
	name, _, _ := strings.Cut(field.Tag.Get("yaml"), ",")
	if name == "" || name == "-" || v.IsZero() {
		return nil
	}
	if secret, ok := reflect.TypeAssert[cluster.Secret](v); ok && parent.FieldByName(field.Name+"File").IsValid() && s.isFile(secret.Reveal()) {
		return []*yaml.Node{scalar(name + "_file"), quoted(s.text(s.file(secret.Reveal()), keys, false))}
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
	return javaprops.SimpleName(strings.TrimSpace(cmp.Or(s.properties["config.providers."+m[1]+".class"],
		s.providers[m[1]]))), m[2], m[3]
}

// isFile reports whether a value refers to the whole content of a file, or of a key of a Secret that the chart can mount.
func (s *source) isFile(value string) bool {
	class, _, _ := s.provider(value)
	return class == directoryProvider || class == secretProvider && s.chart != nil
}

// file returns the path for a value for which isFile is true.
func (s *source) file(value string) string {
	class, dir, name := s.provider(value)
	if class == secretProvider {
		dir = s.mountSecret(dir)
	}
	return path.Join(dir, name)
}

// texts calls text for the items of a list. Each item gets its own environment variable.
func (s *source) texts(items, keys []string) (texts []string) {
	for i, item := range items {
		if len(items) > 1 {
			texts = append(texts, s.text(item, append(slices.Clip(keys), strconv.Itoa(i)), false))
		} else {
			texts = append(texts, s.text(item, keys, false))
		}
	}
	return texts
}

// text returns a string, or a reference to an environment variable if the string is secret or is not in the file.
func (s *source) text(value string, keys []string, secret bool) string {
	if !secret && !strings.Contains(value, "${") && redact.Text(value) == value {
		s.values = append(s.values, value)
		return value
	}
	name := leadingDigit.ReplaceAllString(notVariable.ReplaceAllString(strings.ToUpper(strings.Join(keys, "_")), "_"), "_$0")
	text := "the value of clusters." + strings.Join(keys, ".")
	switch class, location, key := s.provider(value); {
	case placeholder.MatchString(value):
		name = value[2 : len(value)-1]
	case class == envProvider:
		name = key
	case class == secretProvider && s.chart != nil:
		from := map[string]any{"secretKeyRef": map[string]any{"name": s.secretName(location), "key": key}}
		for !s.chart.addEnv(map[string]any{"name": name, "valueFrom": from}) {
			name += "_" // the aliases a-b and a.b give the same name
		}
	case class != "":
		text += ", which is " + key + " in " + location
	}
	if s.chart == nil {
		s.add(Note{Kind: Variable, Key: name, Text: text})
	} else if s.chart.env(name) == nil {
		s.add(Note{Kind: Unconverted, Key: name, Text: "add this variable to extraEnv, with a secretKeyRef for " + text})
	}
	return "${" + name + "}"
}
