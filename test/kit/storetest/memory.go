package storetest

import (
	"bytes"
	"context"
	"sync"

	"github.com/causeway-mirror/causeway/offsets"
)

// Documents is an offsets.DocumentStore in memory, for fake stores to embed. The zero value is empty. It is safe for
// concurrent use.
type Documents struct {
	mu     sync.Mutex
	byName offsets.Documents
}

// LoadDocuments implements offsets.DocumentStore.
func (d *Documents) LoadDocuments(ctx context.Context, names ...string) (offsets.Documents, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.byName.LoadDocuments(ctx, names...)
}

// SwapDocument implements offsets.DocumentStore.
func (d *Documents) SwapDocument(_ context.Context, name string, old, next []byte) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !bytes.Equal(d.byName[name], old) {
		return offsets.ErrConflict
	}
	if d.byName == nil {
		d.byName = offsets.Documents{}
	}
	d.byName[name] = next
	return nil
}
