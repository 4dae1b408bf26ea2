package offsets

import (
	"context"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/route"
)

// Contents is everything in a store except its events. A backup and a migration copy it, so they include every Table
// without knowing its name.
type Contents struct {
	Route       Route        `json:"route"`
	Documents   Documents    `json:"documents"`
	Checkpoints []Checkpoint `json:"checkpoints"` // sorted by partition
}

// Documents holds documents by name. It is a DocumentStore in memory, so that a Table can read and change a copy. It is
// not safe for concurrent changes, so each Table.Update must have only one key.
type Documents map[string][]byte

// LoadDocuments implements DocumentStore.
func (d Documents) LoadDocuments(_ context.Context, names ...string) (Documents, error) {
	found := Documents{}
	for _, name := range names {
		if text, stored := d[name]; stored {
			found[name] = text
		}
	}
	return found, nil
}

// SwapDocument implements DocumentStore. There is no other writer, so it does not compare the old content.
func (d Documents) SwapDocument(_ context.Context, name string, _, next []byte) error {
	d[name] = next
	return nil
}

// Listable is a store whose contents can be listed. The stores of all backends implement it.
type Listable interface {
	DocumentStore
	RouteStore
	Load(ctx context.Context, parts []route.Partition) (map[route.Partition]Checkpoint, error)
	Inventory(ctx context.Context) (Inventory, error)
}

// ReadContents reads a whole store. It reads the checkpoints last, so they are not older than a cutover that the
// documents describe.
func ReadContents(ctx context.Context, store Listable) (*Contents, error) {
	listed, err := store.Inventory(ctx)
	if err != nil {
		return nil, err
	}
	all := &Contents{}
	if all.Route, err = store.Route(ctx); err != nil {
		return nil, err
	}
	if all.Documents, err = store.LoadDocuments(ctx, listed.Documents...); err != nil {
		return nil, err
	}

	checkpoints, err := store.Load(ctx, listed.Partitions)
	if err != nil {
		return nil, err
	}
	all.Checkpoints = slices.SortedFunc(maps.Values(checkpoints), func(a, b Checkpoint) int {
		return a.Partition.Compare(b.Partition)
	})
	return all, nil
}
