package schemasync

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"unique"
)

// schema is what an ID stands for, in the form of the REST API.
type schema struct {
	Text       string          `json:"schema"`
	Type       string          `json:"schemaType,omitempty"` // empty means Avro
	References []reference     `json:"references,omitempty"`
	Metadata   json.RawMessage `json:"metadata,omitempty"`
	RuleSet    json.RawMessage `json:"ruleSet,omitempty"`
}

// reference says which version defines a type or a file that a schema uses.
type reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int    `json:"version"`
}

func (r reference) key() versionKey { return versionKey{r.Subject, r.Version} }

// versionKey is the place of a version in a registry.
type versionKey struct {
	subject string
	number  int
}

func (s versionKey) String() string { return fmt.Sprintf("version %d of %s", s.number, s.subject) }

// version is one version of a subject, in the form of the REST API. It does not change once it is in a snapshot.
type version struct {
	schema

	Subject string `json:"subject"`
	Number  int    `json:"version"`
	ID      int    `json:"id"`
	GUID    string `json:"guid"`
	// Deleted says whether the version is soft-deleted. It is nil in the responses of most registries.
	Deleted *bool `json:"deleted"`

	// qualified is true if the registry has named the context of the subject, as Confluent Schema Registry does.
	qualified  bool
	sharedText unique.Handle[string] // other versions can share Text only while a handle exists
}

func (v *version) key() versionKey { return versionKey{v.Subject, v.Number} }

func (v *version) deleted() bool { return v.Deleted != nil && *v.Deleted }

func (s *schema) format() string { return cmp.Or(s.Type, "AVRO") }

// title returns the title of a JSON schema, which serializers use as its record name. It returns "" for any other schema.
func (s *schema) title() string {
	var parsed struct {
		Title string `json:"title"`
	}
	if s.format() != "JSON" || json.Unmarshal([]byte(s.Text), &parsed) != nil {
		return ""
	}
	return parsed.Title
}

// protobufTokens matches a comment, a string, a word, or any other character of a Protobuf schema.
var protobufTokens = regexp.MustCompile(`(?s)//[^\n]*|/\*.*?\*/|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|\w+|\S`)

// normalText returns the text without its layout, its comments and the order of its JSON keys. Registries change those.
func (s *schema) normalText() string {
	if s.format() == "PROTOBUF" {
		tokens := slices.DeleteFunc(protobufTokens.FindAllString(s.Text, -1), func(token string) bool {
			return strings.HasPrefix(token, "//") || strings.HasPrefix(token, "/*")
		})
		return strings.Join(tokens, " ")
	}

	decoder := json.NewDecoder(strings.NewReader(s.Text))
	decoder.UseNumber() // a float would round a large default value
	var value any
	if decoder.Decode(&value) != nil {
		return s.Text
	}
	normal, err := json.Marshal(value)
	if err != nil {
		return s.Text
	}
	return string(normal)
}

// equalJSON compares two values of the field metadata or ruleSet.
func equalJSON(a, b json.RawMessage) bool {
	return string(a) == string(b) || reflect.DeepEqual(essentialJSON(a), essentialJSON(b))
}

// essentialJSON decodes a text, and applies essential to it.
func essentialJSON(text json.RawMessage) any {
	var value any
	if json.Unmarshal(text, &value) != nil {
		return nil
	}
	return essential(value)
}

// essential removes what registries add by themselves: empty and false values, and a property with the version number. It
// returns nil if nothing remains.
func essential(value any) any {
	switch typed := value.(type) {
	case map[string]any:
		kept := map[string]any{}
		for key, inner := range typed {
			inner = essential(inner)
			if inner != nil && key != "confluent:version" {
				kept[key] = inner
			}
		}
		if len(kept) == 0 {
			return nil
		}
		return kept
	case []any:
		var kept []any
		for _, inner := range typed {
			kept = append(kept, essential(inner))
		}
		if kept == nil {
			return nil
		}
		return kept
	}
	if value == false || value == "" {
		return nil
	}
	return value
}
