package convert

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/causeway-mirror/causeway/offsets"
)

// object is a JSON object whose other fields stay as they are when some are edited.
type object map[string]json.RawMessage

// field returns the value of a field. It is the zero value if the field is absent or has another type.
func field[V any](o object, name string) V {
	var value V
	_ = json.Unmarshal(o[name], &value)
	return value
}

func (o object) set(name string, value any) { o[name] = encode(value) }

// remove deletes fields, and reports whether the object has had any of them.
func (o object) remove(names ...string) bool {
	before := len(o)
	for _, name := range names {
		delete(o, name)
	}
	return len(o) < before
}

// removeFrom is like remove, for the object in a field.
func (o object) removeFrom(parent string, names ...string) bool {
	inner := field[object](o, parent)
	if !inner.remove(names...) {
		return false
	}
	o.set(parent, inner)
	return true
}

// encode returns the JSON of a value that consists of strings, numbers and decoded JSON, which cannot fail.
func encode(value any) []byte {
	text, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	return text
}

// tables holds the documents of a direction during its conversion. It is safe for concurrent use.
type tables struct {
	mu        sync.Mutex
	documents offsets.Documents
}

// LoadDocuments implements offsets.DocumentStore.
func (t *tables) LoadDocuments(ctx context.Context, names ...string) (offsets.Documents, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.documents.LoadDocuments(ctx, names...)
}

// SwapDocument implements offsets.DocumentStore.
func (t *tables) SwapDocument(ctx context.Context, name string, old, next []byte) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.documents.SwapDocument(ctx, name, old, next)
}

// load returns the rows of a table. A row that is not an object is nil, so the conversion leaves it to its reader.
func (t *tables) load(ctx context.Context, table string) (map[string]object, error) {
	return loadAs[object](ctx, t, table)
}

func loadAs[V any](ctx context.Context, t *tables, table string) (map[string]V, error) {
	texts, err := offsets.Table[json.RawMessage]{Store: t, Name: table}.Load(ctx)
	rows := map[string]V{}
	for key := range texts {
		rows[key] = field[V](texts, key)
	}
	return rows, err
}

// isDamaged reports whether the text of a document is not a part of a table.
func isDamaged(text []byte) bool {
	var document object
	return json.Unmarshal(text, &document) != nil || field[int](document, "v") < 1 || field[object](document, "rows") == nil
}

// put stores some rows. The other rows keep their text.
func put[V any](ctx context.Context, t *tables, table string, rows map[string]V) error {
	replace := func(key string, _ json.RawMessage, _ bool) (json.RawMessage, bool) { return encode(rows[key]), true }
	return offsets.Table[json.RawMessage]{Store: t, Name: table}.Update(ctx, slices.Collect(maps.Keys(rows)), replace)
}

// edit calls change for each row, and stores the rows for which it returns true.
func (t *tables) edit(ctx context.Context, table string, change func(row object) bool) error {
	rows, err := t.load(ctx, table)
	if err != nil {
		return err
	}
	maps.DeleteFunc(rows, func(_ string, row object) bool { return !change(row) })
	return put(ctx, t, table, rows)
}

func (t *tables) drop(table string) {
	maps.DeleteFunc(t.documents, func(name string, _ []byte) bool { return tableOf(name) == table })
}

// tableOf returns the name of a document without its number.
func tableOf(document string) string {
	table, _, _ := strings.CutLast(document, "-")
	return table
}
