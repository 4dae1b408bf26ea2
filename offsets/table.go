package offsets

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"sync"

	"golang.org/x/sync/errgroup"
)

// DocumentStore is the part of a Store that holds named documents. Most callers use it through a Table.
type DocumentStore interface {
	// Document returns the content of a document, or nil if the document has never been stored.
	Document(ctx context.Context, name string) ([]byte, error)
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

// tableShards is the number of documents of a Table. It and the hash function in byShard are part of the stored format.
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
	shards := map[uint32][]string{}
	for n := range uint32(tableShards) {
		shards[n] = nil
	}
	return t.collect(ctx, shards)
}

// Get returns the rows that have one of the keys. It reads only the documents that can hold these keys.
func (t Table[V]) Get(ctx context.Context, keys []string) (map[string]V, error) {
	return t.collect(ctx, byShard(keys))
}

// collect reads documents concurrently, and returns the rows with the given keys. Nil keys select the whole document.
func (t Table[V]) collect(ctx context.Context, shards map[uint32][]string) (map[string]V, error) {
	found := map[string]V{}
	var mu sync.Mutex
	var group errgroup.Group
	for n, keys := range shards {
		group.Go(func() error {
			_, rows, err := t.read(ctx, n)
			mu.Lock()
			defer mu.Unlock()
			if keys == nil {
				maps.Copy(found, rows)
			}
			for _, key := range keys {
				if value, ok := rows[key]; ok {
					found[key] = value
				}
			}
			return err
		})
	}

	if err := group.Wait(); err != nil {
		return nil, err
	}
	return found, nil
}

func byShard(keys []string) map[uint32][]string {
	shards := map[uint32][]string{}
	for _, key := range keys {
		n := crc32.ChecksumIEEE([]byte(key)) % tableShards
		shards[n] = append(shards[n], key)
	}
	return shards
}

// Update calls change for each key and stores the results. If change returns false, the row is deleted. change is
// called concurrently, and is called again after a conflict with another writer. Each row changes atomically, but after
// an error only some of the rows may have changed.
func (t Table[V]) Update(
	ctx context.Context, keys []string, change func(key string, old V, found bool) (next V, keep bool),
) error {
	var group errgroup.Group
	for n, keys := range byShard(keys) {
		group.Go(func() error {
			for {
				if err := t.updateShard(ctx, n, keys, change); !errors.Is(err, ErrConflict) {
					return err
				}
			}
		})
	}
	return group.Wait()
}

func (t Table[V]) updateShard(
	ctx context.Context, shardNumber uint32, keys []string, change func(string, V, bool) (V, bool),
) error {
	old, rows, err := t.read(ctx, shardNumber)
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

	next, err := json.Marshal(shard[V]{V: FormatVersion, Rows: rows})
	switch {
	case err != nil:
		return fmt.Errorf("encode document %s: %w", t.document(shardNumber), err)
	case len(next) > MaxDocumentBytes:
		return fmt.Errorf("document %s would have %d bytes, but the limit is %d: %w",
			t.document(shardNumber), len(next), MaxDocumentBytes, ErrTableFull)
	case bytes.Equal(old, next), old == nil && len(rows) == 0:
		return nil
	}
	return t.Store.SwapDocument(ctx, t.document(shardNumber), old, next)
}

func (t Table[V]) document(n uint32) string { return fmt.Sprintf("%s-%02d", t.Name, n) }

func (t Table[V]) read(ctx context.Context, n uint32) (text []byte, rows map[string]V, err error) {
	if text, err = t.Store.Document(ctx, t.document(n)); err != nil {
		return nil, nil, err
	}
	stored := shard[V]{Rows: map[string]V{}}
	if text == nil {
		return nil, stored.Rows, nil
	}

	corrupt := func(err error) error { return fmt.Errorf("document %s: %w: %w", t.document(n), ErrCorrupt, err) }
	if _, err := CheckVersion(text); err != nil {
		return nil, nil, corrupt(err)
	}
	if err := json.Unmarshal(text, &stored); err != nil {
		return nil, nil, corrupt(err)
	}
	if stored.Rows == nil {
		return nil, nil, corrupt(errors.New("the field rows is null"))
	}
	return text, stored.Rows, nil
}
