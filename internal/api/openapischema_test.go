package api

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
)

// description is the parsed OpenAPI document.
type description struct{ root map[string]any }

// table returns the nested mapping under key, or nil if there is none.
func table(m map[string]any, key string) map[string]any {
	inner, _ := m[key].(map[string]any)
	return inner
}

// resolve follows $ref. It returns node itself if node is not a reference.
func (d description) resolve(node map[string]any) (map[string]any, error) {
	ref, ok := node["$ref"].(string)
	if !ok {
		return node, nil
	}
	at := d.root
	for part := range strings.SplitSeq(strings.TrimPrefix(ref, "#/"), "/") {
		if at = table(at, part); at == nil {
			return nil, fmt.Errorf("cannot resolve %s", ref)
		}
	}
	return d.resolve(at)
}

// keywords returns the schema keywords that the OpenAPI document may use. The check function would silently ignore any
// other keyword.
func keywords() []string {
	return []string{
		"$ref", "type", "format", "enum", "minimum", "maximum", "default", "description", "example", "properties", "required", "additionalProperties", "items", "nullable", "minProperties",
	}
}

// check returns the ways in which value violates schema. It is stricter than OpenAPI: an undocumented property is an
// error.
func (d description) check(schema map[string]any, value any, at string) []string {
	schema, err := d.resolve(schema)
	if err != nil {
		return []string{at + ": " + err.Error()}
	}
	if value == nil && schema["nullable"] == true {
		return nil
	}
	if allowed, ok := schema["enum"].([]any); ok && !slices.Contains(allowed, value) {
		return []string{fmt.Sprintf("%s: %v is not one of %v", at, value, allowed)}
	}
	switch kind := schema["type"]; kind {
	case nil:
		return nil // any value is valid
	case "object":
		return d.checkObject(schema, value, at)
	case "array":
		items, ok := value.([]any)
		if !ok {
			return []string{fmt.Sprintf("%s: %v is not an array", at, value)}
		}
		var errs []string
		for i, item := range items {
			errs = append(errs, d.check(table(schema, "items"), item, fmt.Sprintf("%s[%d]", at, i))...)
		}
		return errs
	case "string":
		text, ok := value.(string)
		if ok && schema["format"] == "date-time" {
			_, err = time.Parse(time.RFC3339, text)
			ok = err == nil
		}
		if !ok {
			return []string{fmt.Sprintf("%s: %v is not of type %v %v", at, value, kind, schema["format"])}
		}
	case "boolean":
		if _, ok := value.(bool); !ok {
			return []string{fmt.Sprintf("%s: %v is not a boolean", at, value)}
		}
	default:
		return checkNumber(schema, value, at)
	}
	return nil
}

func (d description) checkObject(schema map[string]any, value any, at string) []string {
	object, ok := value.(map[string]any)
	if !ok {
		return []string{fmt.Sprintf("%s: %v is not an object", at, value)}
	}
	var errs []string
	required, _ := schema["required"].([]any)
	for _, name := range required {
		if _, ok := object[name.(string)]; !ok {
			errs = append(errs, fmt.Sprintf("%s: %v is missing", at, name))
		}
	}
	for name, inner := range object {
		described, known := table(schema, "properties")[name].(map[string]any)
		if !known {
			described, known = schema["additionalProperties"].(map[string]any)
		}
		if !known {
			errs = append(errs, fmt.Sprintf("%s: %s is not described", at, name))
			continue
		}
		errs = append(errs, d.check(described, inner, at+"."+name)...)
	}
	return errs
}

func checkNumber(schema map[string]any, value any, at string) []string {
	number, ok := value.(json.Number)
	if !ok {
		return []string{fmt.Sprintf("%s: %v is not a number", at, value)}
	}
	if _, err := number.Int64(); err != nil && schema["type"] == "integer" {
		return []string{fmt.Sprintf("%s: %v is not an integer", at, value)}
	}
	n, err := number.Float64()
	if least, ok := schema["minimum"].(int); err != nil || ok && n < float64(least) {
		return []string{fmt.Sprintf("%s: %v is less than %d", at, value, least)}
	}
	return nil
}

// schemas calls visit with the path and contents of every schema in the document.
func (d description) schemas(visit func(at string, schema map[string]any)) {
	var walk func(at string, node any, isSchema bool)
	walk = func(at string, node any, isSchema bool) {
		if list, ok := node.([]any); ok {
			for i, item := range list {
				walk(fmt.Sprintf("%s[%d]", at, i), item, false)
			}
		}
		m, ok := node.(map[string]any)
		if !ok {
			return
		}
		if isSchema {
			visit(at, m)
		}
		for key, inner := range m {
			under := at + "/" + key
			switch {
			case key == "schema" || isSchema && (key == "items" || key == "additionalProperties"):
				walk(under, inner, true)
			case isSchema && key == "properties" || !isSchema && key == "schemas":
				for name, one := range inner.(map[string]any) {
					walk(under+"/"+name, one, true)
				}
			case !isSchema:
				walk(under, inner, false)
			}
		}
	}
	walk("", d.root, false)
}
