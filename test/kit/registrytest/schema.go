package registrytest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

const (
	typeAvro     = "AVRO"
	typeJSON     = "JSON"
	typeProtobuf = "PROTOBUF"
)

// Schema is the content of a schema ID.
type Schema struct {
	Text string `json:"schema"`
	// Type is AVRO, JSON or PROTOBUF. The registry stores an empty type as AVRO.
	Type       string          `json:"schemaType,omitempty"`
	References []Reference     `json:"references,omitempty"`
	Metadata   json.RawMessage `json:"metadata,omitempty"`
	RuleSet    json.RawMessage `json:"ruleSet,omitempty"`
}

// Reference names a version that a schema depends on.
type Reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int    `json:"version"`
}

// Avro returns a record schema with fields of the type int. The fields have no defaults, so a version that adds a
// field is only accepted at the compatibility level NONE, or in an import.
func Avro(name string, fields ...string) Schema {
	definitions := make([]string, len(fields))
	for i, field := range fields {
		definitions[i] = fmt.Sprintf(`{"name":%q,"type":"int"}`, field)
	}
	text := fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, strings.Join(definitions, ","))
	return Schema{Text: text, Type: typeAvro}
}

func (s Schema) clone() Schema {
	s.References = slices.Clone(s.References)
	s.Metadata = slices.Clone(s.Metadata)
	s.RuleSet = slices.Clone(s.RuleSet)
	return s
}

func (s Schema) withoutMetadata() Schema {
	s.Metadata = nil
	s.RuleSet = nil
	return s
}

func (s Schema) hasSameMetadata(other Schema) bool {
	return bytes.Equal(s.Metadata, other.Metadata) && bytes.Equal(s.RuleSet, other.RuleSet)
}

// prepareSchema returns the schema as the product stores it, and a fingerprint that is equal for equal schemas.
func prepareSchema(product Product, schema Schema) (prepared Schema, fingerprint string, err error) {
	schema = schema.clone()
	schema.Type = cmp.Or(schema.Type, typeAvro)
	if len(schema.References) == 0 {
		schema.References = nil
	}
	if !product.KeepsMetadata {
		schema.Metadata = nil
	}
	if !product.KeepsRuleSet {
		schema.RuleSet = nil
	}
	schema.Metadata, err = normalizeObject(schema.Metadata)
	if err != nil {
		return Schema{}, "", reject(codeInvalidSchema, "invalid metadata: %v", err)
	}
	schema.RuleSet, err = normalizeObject(schema.RuleSet)
	if err != nil {
		return Schema{}, "", reject(codeInvalidSchema, "invalid rule set: %v", err)
	}

	text, canonical, err := formatText(product.Format, schema)
	if err != nil {
		return Schema{}, "", reject(codeInvalidSchema, "invalid %s schema: %v", schema.Type, err)
	}
	schema.Text = text

	fingerprint = fmt.Sprintf("%s\x00%s\x00%#v", schema.Type, canonical, schema.References)
	if !product.MetadataBelongsToVersion {
		fingerprint += "\x00" + string(schema.Metadata) + "\x00" + string(schema.RuleSet)
	}
	return schema, fingerprint, nil
}

// normalizeObject makes equal JSON objects equal as bytes. It returns nil for null.
func normalizeObject(raw json.RawMessage) (json.RawMessage, error) {
	if len(raw) == 0 {
		return nil, nil
	}
	var object map[string]json.RawMessage
	if err := json.Unmarshal(raw, &object); err != nil {
		return nil, err
	}
	if object == nil {
		return nil, nil
	}
	sorted, err := sortJSON(string(raw))
	return json.RawMessage(sorted), err
}

type avroField struct {
	Name    string          `json:"name"`
	Type    any             `json:"type"`
	Default json.RawMessage `json:"default"`
}

// avroFields returns the top-level fields of an Avro record, and nil for any other schema.
func avroFields(schema Schema) []avroField {
	if schema.Type != typeAvro {
		return nil
	}
	var record struct {
		Fields []avroField `json:"fields"`
	}
	if err := json.Unmarshal([]byte(schema.Text), &record); err != nil {
		return nil
	}
	return record.Fields
}

func (f avroField) hasValidDefault() bool {
	if f.Default == nil {
		return true
	}
	value := string(f.Default)
	switch f.Type {
	case "int", "long", "float", "double":
		return strings.ContainsAny(value[:1], "-0123456789")
	case "string", "bytes":
		return strings.HasPrefix(value, `"`)
	case "boolean":
		return value == "true" || value == "false"
	case "null":
		return value == "null"
	}
	return true
}

func validateDefaults(schema Schema) error {
	for _, field := range avroFields(schema) {
		if !field.hasValidDefault() {
			return reject(codeInvalidSchema, "the default of field %q does not match its type", field.Name)
		}
	}
	return nil
}

// newRequiredField returns an Avro field of next that has no default and is not in previous.
func newRequiredField(previous, next Schema) (name string, found bool) {
	known := map[string]bool{}
	for _, field := range avroFields(previous) {
		known[field.Name] = true
	}
	for _, field := range avroFields(next) {
		if field.Default == nil && !known[field.Name] {
			return field.Name, true
		}
	}
	return "", false
}
