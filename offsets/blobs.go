package offsets

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"

	"github.com/causeway-mirror/causeway/internal/format"
)

// Blobs is a table of JSON values that can be too large for a row. Each value is compressed and split into chunks. Save a
// changed value under a new name, and then store its Blob in a row of another table, so that the value changes atomically.
type Blobs Table[[]byte]

// Blob locates a value in Blobs.
type Blob struct {
	Name   string `json:"name"`
	Chunks int    `json:"chunks"`
}

const (
	chunkBytes = 32 << 10
	// maxChunks is more than a table can hold. A forged number must not exhaust the memory of the reader.
	maxChunks = 1000
)

// Keys returns the keys of the chunks.
func (b Blob) Keys() (keys []string) {
	for i := range min(b.Chunks, maxChunks) {
		keys = append(keys, b.Name+"/"+strconv.Itoa(i))
	}
	return keys
}

// Save stores a value.
func (t Blobs) Save(ctx context.Context, name string, value any) (Blob, error) {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	if err := json.NewEncoder(w).Encode(value); err != nil {
		return Blob{}, fmt.Errorf("encode %s of table %s: %w", name, t.Name, err)
	}
	_ = w.Close() // a bytes.Buffer accepts every write
	chunks := slices.Collect(slices.Chunk(packed.Bytes(), chunkBytes))
	b := Blob{name, len(chunks)}
	keys := b.Keys()
	return b, Table[[]byte](t).Update(ctx, keys, func(key string, _ []byte, _ bool) ([]byte, bool) {
		return chunks[slices.Index(keys, key)], true
	})
}

// Load reads a value. It returns ErrCorrupt if a chunk is missing.
func (t Blobs) Load(ctx context.Context, b Blob, into any) error {
	rows, err := Table[[]byte](t).Get(ctx, b.Keys())
	if err != nil {
		return err
	}
	var packed bytes.Buffer
	for _, key := range b.Keys() {
		packed.Write(rows[key])
	}

	if err := decodePacked(&packed, into); err != nil {
		return unreadableTable("read "+b.Name+" of table "+t.Name, err)
	}
	return nil
}

func decodePacked(packed io.Reader, into any) error {
	r, err := gzip.NewReader(packed)
	if err != nil {
		return err
	}
	text, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	return format.Decode(text, into)
}

// Delete deletes chunks.
func (t Blobs) Delete(ctx context.Context, keys []string) error {
	return Table[[]byte](t).Update(ctx, keys, func(string, []byte, bool) ([]byte, bool) { return nil, false })
}

// Prune reads the keys of all chunks, and then deletes the unused chunks.
func (t Blobs) Prune(ctx context.Context, unused func(key string) bool) error {
	stored, err := Table[[]byte](t).Load(ctx)
	if err != nil {
		return err
	}
	return t.Delete(ctx, slices.DeleteFunc(slices.Collect(maps.Keys(stored)), func(key string) bool { return !unused(key) }))
}
