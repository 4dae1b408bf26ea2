package mirrormaker2

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

var (
	jsonStart      = regexp.MustCompile(`^\s*[{\[]`)
	kubernetesKind = regexp.MustCompile(`(?m)^[ -]*(apiVersion|kind): `)
	lineNumber     = regexp.MustCompile(`line \d+`)
)

// decodeDocuments parses a sequence of JSON or YAML documents. Its errors contain only a position, because the errors of
// both libraries can quote a secret.
func decodeDocuments(text []byte) (documents []any, err error) {
	decode := yaml.NewDecoder(bytes.NewReader(text)).Decode
	isJSON := jsonStart.Match(text)
	if isJSON {
		decoder := json.NewDecoder(bytes.NewReader(text))
		decoder.UseNumber()
		decode = decoder.Decode
	}
	for {
		var document any
		err = decode(&document)
		switch {
		case err == nil:
			documents = append(documents, document)
		case errors.Is(err, io.EOF):
			return documents, nil
		case isJSON:
			end := len(text)
			if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
				end = min(end, int(syntax.Offset))
			}
			return nil, fmt.Errorf("invalid JSON at line %d", 1+bytes.Count(text[:end], []byte("\n")))
		default:
			return nil, errors.New("invalid YAML at " + cmp.Or(lineNumber.FindString(err.Error()), "an unknown line"))
		}
	}
}

// element is a part of a JSON or YAML document. It records which paths were read, so that the others can be reported.
type element struct {
	value any    // nil if the document has no such part
	path  string // such as my-mirror/spec.mirrors[0].topicsPattern
	read  map[string]bool
}

// newElement returns the root of a document. name starts the paths of its parts.
func newElement(value any, name string) element {
	return element{value: value, path: name + "/", read: map[string]bool{}}
}

func (e element) exists() bool { return e.value != nil }

// keys returns the sorted keys of an object.
func (e element) keys() []string {
	fields, _ := e.value.(map[string]any)
	return slices.Sorted(maps.Keys(fields))
}

// child returns a field of an object, and does not mark it as read.
func (e element) child(key string) element {
	fields, _ := e.value.(map[string]any)
	return element{fields[key], strings.Replace(e.path+"."+key, "/.", "/", 1), e.read}
}

// get returns the field at a path of keys, and marks each key as read.
func (e element) get(keys ...string) element {
	for _, key := range keys {
		e = e.child(key)
		e.read[e.path] = true
	}
	return e
}

// items returns the items of a list.
func (e element) items() (items []element) {
	list, _ := e.value.([]any)
	for i, item := range list {
		items = append(items, element{item, e.path + "[" + strconv.Itoa(i) + "]", e.read})
	}
	return items
}

// text returns the value as a Java property. The items of a list are separated by commas.
func (e element) text() string {
	switch e.value.(type) {
	case nil:
		return ""
	case []any:
		var texts []string
		for _, item := range e.items() {
			texts = append(texts, item.text())
		}
		return strings.Join(texts, ",")
	}
	return fmt.Sprint(e.value)
}

// object returns a copy of an object, and marks all of its parts as read.
func (e element) object() map[string]any {
	e.read[e.path+".*"] = true
	fields, _ := e.value.(map[string]any)
	return maps.Clone(fields)
}

// unread returns the paths of the outermost fields that were not read.
func (e element) unread() (paths []string) {
	if e.read[e.path+".*"] {
		return nil
	}
	for _, item := range e.items() {
		paths = append(paths, item.unread()...)
	}
	for _, key := range e.keys() {
		if field := e.child(key); e.read[field.path] {
			paths = append(paths, field.unread()...)
		} else {
			paths = append(paths, field.path)
		}
	}
	return paths
}
