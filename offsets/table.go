package offsets

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/format"
)

// DocumentStore is the part of a Store that holds named documents. Most callers use it through a Table.
type DocumentStore interface {
	// LoadDocuments returns the current content of some documents, by name. It omits a document that has never been
	// stored. The caller must not change the contents.
	LoadDocuments(ctx context.Context, names ...string) (Documents, error)
	// SwapDocument replaces the content of a document if the content still equals old, which is nil for a new document.
	// Otherwise it returns ErrConflict. next must not be empty or larger than MaxDocumentBytes. A name consists of
	// letters, digits and hyphens.
	SwapDocument(ctx context.Context, name string, old, next []byte) error
}

// MaxDocumentBytes is the size limit of a document. A document must fit into one znode or one Kafka record, which are
// both limited to about 1 MB by default.
const MaxDocumentBytes = 900_000

// ErrTableFull means that a Table has reached its size limit. Its existing rows are intact.
var ErrTableFull = errors.New("the table is full")

// tableShards is the number of documents of a Table. It and the hash function in byDocument are part of the stored
// format.
const tableShards = 32

// Table is a durable map from strings to JSON values that several processes may change concurrently. Its rows are
// distributed over 32 documents, so it holds about 28 MB.
type Table[V any] struct {
	Store DocumentStore
	Name  string // letters, digits and hyphens
}

// shard is the stored format of one document of a Table.
type shard[V any] struct {
	V    int          `json:"v"`
	Rows map[string]V `json:"rows"`
}

// Load returns all rows. If any part of the table cannot be read, it returns no rows.
func (t Table[V]) Load(ctx context.Context) (map[string]V, error) {
	names := make([]string, tableShards)
	for n := range uint32(tableShards) {
		names[n] = t.document(n)
	}
	return t.rowsOf(ctx, names)
}

// Get returns the rows that have one of the keys. It reads only the documents that can hold these keys.
func (t Table[V]) Get(ctx context.Context, keys []string) (map[string]V, error) {
	found := map[string]V{}
	if len(keys) == 0 {
		return found, nil
	}
	rows, err := t.rowsOf(ctx, slices.Collect(maps.Keys(t.byDocument(keys))))
	if err != nil {
		return nil, err
	}
	for _, key := range keys {
		if value, ok := rows[key]; ok {
			found[key] = value
		}
	}
	return found, nil
}

// rowsOf returns all rows of some documents.
func (t Table[V]) rowsOf(ctx context.Context, names []string) (map[string]V, error) {
	documents, err := t.Store.LoadDocuments(ctx, names...)
	if err != nil {
		return nil, err
	}
	all := map[string]V{}
	for name, text := range documents {
		rows, err := decodeShard[V](name, text)
		if err != nil {
			return nil, err
		}
		maps.Copy(all, rows)
	}
	return all, nil
}

// byDocument groups keys by the name of the document that holds them.
func (t Table[V]) byDocument(keys []string) map[string][]string {
	groups := map[string][]string{}
	for _, key := range keys {
		name := t.document(crc32.ChecksumIEEE([]byte(key)) % tableShards)
		groups[name] = append(groups[name], key)
	}
	return groups
}

// Update calls change for each key and stores the results. If change returns false, the row is deleted. change is
// called concurrently, and is called again after a conflict with another writer. Each row changes atomically, but after
// an error only some of the rows may have changed.
func (t Table[V]) Update(
	ctx context.Context, keys []string, change func(key string, old V, found bool) (next V, keep bool),
) error {
	var group errgroup.Group
	for name, keys := range t.byDocument(keys) {
		group.Go(func() error {
			for {
				if err := t.updateShard(ctx, name, keys, change); !errors.Is(err, ErrConflict) {
					return err
				}
			}
		})
	}
	return group.Wait()
}

// CopyTo stores the rows that have one of the keys in the same table of another store, where they replace any old rows.
func (t Table[V]) CopyTo(ctx context.Context, store DocumentStore, keys []string) error {
	rows, err := t.Get(ctx, keys)
	if err != nil {
		return fmt.Errorf("read the table %s: %w", t.Name, err)
	}
	to := Table[V]{Store: store, Name: t.Name}
	err = to.Update(ctx, slices.Collect(maps.Keys(rows)), func(key string, _ V, _ bool) (V, bool) { return rows[key], true })
	if err != nil {
		return fmt.Errorf("copy rows of the table %s: %w", t.Name, err)
	}
	return nil
}

func (t Table[V]) updateShard(
	ctx context.Context, name string, keys []string, change func(string, V, bool) (V, bool),
) error {
	documents, err := t.Store.LoadDocuments(ctx, name)
	if err != nil {
		return err
	}
	old := documents[name]
	rows, err := decodeShard[V](name, old)
	if err != nil {
		return err
	}

	for _, key := range keys {
		value, found := rows[key]
		if value, keep := change(key, value, found); keep {
			rows[key] = value
		} else {
			delete(rows, key)
		}
	}

	next, err := json.Marshal(shard[V]{V: format.Version, Rows: rows})
	switch {
	case err != nil:
		return fmt.Errorf("encode document %s: %w", name, err)
	case len(next) > MaxDocumentBytes:
		return fmt.Errorf("document %s would have %d bytes, but the limit is %d: %w",
			name, len(next), MaxDocumentBytes, ErrTableFull)
	case bytes.Equal(old, next), old == nil && len(rows) == 0:
		return nil
	}
	return t.Store.SwapDocument(ctx, name, old, next)
}

func (t Table[V]) document(n uint32) string { return fmt.Sprintf("%s-%02d", t.Name, n) }

// decodeShard returns the rows of a document. text is nil if the document has never been stored.
func decodeShard[V any](name string, text []byte) (map[string]V, error) {
	stored := shard[V]{Rows: map[string]V{}}
	if text == nil {
		return stored.Rows, nil
	}

	if _, err := CheckVersion(text); err != nil {
		return nil, unreadableTable("document "+name, err)
	}
	if err := format.Decode(text, &stored); err != nil {
		return nil, unreadableTable("document "+name, err)
	}
	if stored.Rows == nil {
		return nil, unreadableTable("document "+name, errors.New("the field rows is null"))
	}
	return stored.Rows, nil
}

// unreadableTable returns the error for a part of a table that cannot be decoded. It does not match ErrCorrupt if a newer
// release has written that part, because some callers continue without a corrupt table.
func unreadableTable(part string, cause error) error {
	if format.IsNewer(cause) {
		return fmt.Errorf("%s: %w", part, cause)
	}
	return fmt.Errorf("%s: %w: %w", part, ErrCorrupt, cause)
}
